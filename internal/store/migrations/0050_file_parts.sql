-- The records and parts of records that applied files had. part is '' for the record itself. owner_id has no foreign key, because
-- it is the ID of a record of any kind; an apply deletes the rows whose record is gone.
CREATE TABLE file_parts (
    owner_id TEXT NOT NULL,
    part     TEXT NOT NULL,
    kind     TEXT NOT NULL,
    file     TEXT NOT NULL,
    line     BIGINT NOT NULL,
    secret   BOOLEAN NOT NULL,
    PRIMARY KEY (owner_id, part)
);

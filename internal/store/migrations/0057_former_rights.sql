-- Rights that a person or token had until at. They tell who may know the keys of a cluster. roles is JSON.
CREATE TABLE former_rights (
    id     TEXT PRIMARY KEY,
    holder TEXT NOT NULL,
    roles  TEXT NOT NULL,
    at     BIGINT NOT NULL
);

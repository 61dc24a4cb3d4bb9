-- The last 30 days of clusters and servers, by hour. down and degraded have a bit for each minute.
CREATE TABLE hours (
    subject_id TEXT NOT NULL,
    start      BIGINT NOT NULL,
    down       BIGINT NOT NULL,
    degraded   BIGINT NOT NULL,
    changes    BIGINT NOT NULL,
    upgrade    TEXT NOT NULL,
    PRIMARY KEY (subject_id, start)
);
CREATE INDEX hours_start ON hours (start);
CREATE INDEX operations_finished ON operations (finished_at);

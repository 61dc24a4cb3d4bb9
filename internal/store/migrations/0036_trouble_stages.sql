-- How far a trouble has come: 'expected' while an operation explains it, 'seen' while it is only history, empty once people are told.
ALTER TABLE troubles ADD COLUMN stage TEXT NOT NULL DEFAULT '';

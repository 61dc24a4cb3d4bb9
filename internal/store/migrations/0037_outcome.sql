-- How an operation ended that succeeded only in part: "Drained, 2 pods stayed". Empty: it did all that it was for.
ALTER TABLE operations ADD COLUMN outcome TEXT NOT NULL DEFAULT '';

-- The release before inserts rules without a name. Such a rule is named when it is read, and the next write of any rule stores that name.
-- Writers keep the names unique under a lock; see storeRuleNames.
ALTER TABLE rules ADD COLUMN name TEXT NOT NULL DEFAULT '';

-- The release before applies every rule that it reads. So a rule that is off keeps its match in off_pattern, and has a pattern that
-- matches no server. The check stops that release from switching the rule on by giving it another pattern.
ALTER TABLE rules ADD COLUMN off_pattern TEXT CHECK (off_pattern IS NULL OR pattern = 'switched off=yes');

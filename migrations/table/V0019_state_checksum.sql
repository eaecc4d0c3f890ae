-- Covers the slot, the times and the counts of the state row, which a start can't check against anything else. The program fills it in.
ALTER TABLE state ADD COLUMN state_checksum INTEGER NOT NULL DEFAULT 0;

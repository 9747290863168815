-- Stores {rows} rows of each shape. The keys are hashes, so neighbours in an index are on different
-- pages of the table. The key or lane `last` sorts after them. The present is the time 1000000.
CREATE TEMP TABLE keys AS
SELECT n, '\x01'::bytea || decode(md5(n::text), 'hex') hash, n % 1024 slot
FROM generate_series(1, {rows}) n;

-- Tombstones before the first live key, distant alarms, and alarms that are due.
INSERT INTO noex_state SELECT 'gone', hash, 2, 0, NULL, NULL, 0, now() FROM keys;
INSERT INTO noex_state VALUES ('gone', 'last', 1, 0, NULL, '', 0);
INSERT INTO noex_state SELECT 'kept', hash, 1, 0, 9e12, '', 0 FROM keys;
INSERT INTO noex_state SELECT 'due', hash, 1, 0, 5, '', 0 FROM keys;

INSERT INTO noex_view SELECT 'kept', hash, 0, '{}' FROM keys;
INSERT INTO noex_receipt SELECT 'kept', 'last', substr(hash, 2), 0, 0, 2000000 FROM keys;

-- A long log that is trimmed up to its last entry.
INSERT INTO noex_log SELECT 'kept', 'last', n, '' FROM keys ORDER BY hash;
INSERT INTO noex_trim VALUES ('kept', 'last', {rows}, 2000000);

INSERT INTO noex_message (kind, key, lane, number, due, failures, slot, since, data)
SELECT *, 5, '' FROM (
    -- Distant timers, and timers that are due.
    SELECT 'kept', hash, '\x00'::bytea, 0, 9000000000000 + n, 0, slot FROM keys UNION ALL
    SELECT 'due', hash, '\x00', 0, 5, 0, slot FROM keys UNION ALL
    -- The timers of one receiver for the same millisecond.
    SELECT 'crowded', 'last', '\x00'::bytea || hash, 0, 5, 0, 7 FROM keys UNION ALL
    -- The messages of one sender.
    SELECT 'long', 'last', 'last', n, 0, 0, 7 FROM keys UNION ALL
    -- Receivers whose only lane is blocked by a failed message, before one that is ready.
    SELECT 'receivers', hash, 'last', 1, 9000000000000, 1, slot FROM keys UNION ALL
    SELECT 'receivers', hash, 'last', 2, 0, 0, slot FROM keys UNION ALL
    SELECT 'receivers', 'last', 'last', 1, 0, 0, 1023 UNION ALL
    -- The blocked lanes of one receiver, before a parked lane and a free one.
    SELECT 'lanes', 'last', hash, 1, 9000000000000, 1, 7 FROM keys UNION ALL
    SELECT 'lanes', 'last', 'held', 1, 9223372036854775807, 1, 7 UNION ALL
    SELECT 'lanes', 'last', 'held', 2, 0, 0, 7 UNION ALL
    SELECT 'lanes', 'last', 'last', 3, 0, 0, 7
) messages;
SELECT setval('noex_number', {rows});

-- One row, with a random number that identifies this store.
CREATE TABLE noex_store (id bigint PRIMARY KEY);
INSERT INTO noex_store VALUES ((random() * 2 ^ 62)::bigint);

-- One row for each running node.
CREATE TABLE noex_lease (id bigint PRIMARY KEY, beat bigint NOT NULL);

-- States and claims. The free space in each page lets most updates skip the indexes.
CREATE TABLE noex_state (
    kind text COLLATE "C",
    key bytea,
    version bigint NOT NULL,
    format bigint NOT NULL,
    due bigint, -- the alarm, in milliseconds since 1970
    data bytea, -- MessagePack
    lease bigint NOT NULL,
    deleted timestamptz,
    PRIMARY KEY (kind, key)
) WITH (fillfactor = 70);
-- Compression would make writes of large states five times slower.
ALTER TABLE noex_state ALTER data SET STORAGE EXTERNAL;
CREATE INDEX ON noex_state (kind, due, key) WHERE due IS NOT NULL;
CREATE INDEX ON noex_state (deleted) WHERE deleted IS NOT NULL;

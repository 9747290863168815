//! The SQL statements. Each runs as its own transaction, so that a frozen node holds no locks.

pub(super) const GRANT: &str =
    "GRANT SELECT, INSERT, UPDATE, DELETE ON noex_store, noex_lease, noex_state TO";

pub(super) const SETTINGS: &str = "
    SELECT set_config('synchronous_commit', CASE current_setting('synchronous_commit')
        WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, false);
    SET default_transaction_isolation = 'read committed';
    SET statement_timeout = '5s';
    -- The server closes the connections of a lost machine.
    SET tcp_keepalives_idle = 5;
    SET tcp_keepalives_interval = 1;
    SET tcp_keepalives_count = 5;
    -- Each statement is planned once, and uses an index even if the table is still empty then.
    SET plan_cache_mode = force_generic_plan;
    SET enable_seqscan = off;
    SET enable_bitmapscan = off;
    SET jit = off";

pub(super) const SERVER_START: &str = "SELECT pg_postmaster_start_time()";

/// Returns the id and the schema. The first schema does not have the last two columns.
pub(super) const STORE: &str = "
    SELECT id, (to_jsonb(s) ->> 'version')::bigint, (to_jsonb(s) ->> 'revision')::bigint
    FROM noex_store s";

/// Returns the quoted name of the database schema that contains the tables.
pub(super) const NAMESPACE: &str =
    "SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = 'noex_store'::regclass";

pub(super) const BEGIN_LEASE: &str = "INSERT INTO noex_lease VALUES ($1, 0)";

pub(super) const END_LEASE: &str = "DELETE FROM noex_lease WHERE id = $1";

/// Renews lease `$1`, deletes the expired leases `$2`, and returns all remaining leases. An expired
/// lease is kept if it was renewed in the meantime, or is locked by a running write.
pub(super) const RENEW: &str = "
    WITH own AS (
        UPDATE noex_lease SET beat = beat + 1 WHERE id = $1 RETURNING id, beat
    ), removed AS (
        DELETE FROM noex_lease WHERE EXISTS (SELECT FROM own) AND id IN (
            SELECT id FROM noex_lease
            JOIN unnest($2::bigint[], $3::bigint[]) expired (id, beat) USING (id, beat)
            WHERE id <> $1 FOR UPDATE OF noex_lease SKIP LOCKED
        ) RETURNING id
    )
    SELECT id, beat FROM own UNION ALL
    SELECT id, beat FROM noex_lease WHERE id <> $1 AND id NOT IN (SELECT id FROM removed)";

/// Writes a batch of states under lease `$1`. Returns an array with the indexes of the refused
/// states in the batch, or no row if the lease no longer exists.
pub(super) const WRITE: &str = "
    WITH own AS (
        SELECT id FROM noex_lease WHERE id = $1 FOR KEY SHARE
    ), written AS (
        INSERT INTO noex_state AS stored (kind, key, version, format, due, data, lease, deleted)
        SELECT batch.*, own.id, CASE WHEN data IS NULL THEN now() END
        FROM own,
            unnest($2::text[], $3::bytea[], $4::bigint[], $5::bigint[], $6::bigint[], $7::bytea[])
            batch (kind, key, version, format, due, data)
        ON CONFLICT (kind, key) DO UPDATE
        SET version = excluded.version, format = excluded.format, due = excluded.due,
            data = excluded.data, lease = excluded.lease, deleted = excluded.deleted
        WHERE stored.version = excluded.version - 1
            OR stored.lease = excluded.lease AND stored.version <= excluded.version
        RETURNING kind, key
    )
    SELECT ARRAY(
        SELECT number - 1 FROM unnest($2, $3) WITH ORDINALITY batch (kind, key, number)
        WHERE (SELECT count(*) FROM written) < cardinality($2)
            AND (kind, key) NOT IN (SELECT kind, key FROM written)
    ) FROM own";

/// Reads the states with the given kinds and keys. `LIMIT 1` keeps the query planner from turning
/// the lookups into a join that scans the whole index.
pub(super) const READ: &str = "
    SELECT number - 1, version, format, due, data, (SELECT id FROM noex_lease WHERE id = lease)
    FROM unnest($1::text[], $2::bytea[]) WITH ORDINALITY wanted (kind, key, number),
    LATERAL (SELECT * FROM noex_state WHERE kind = wanted.kind AND key = wanted.key LIMIT 1) s";

pub(super) const STATES: &str = "
    SELECT key, version, format, due, octet_length(data)::bigint FROM noex_state
    WHERE kind = $1 AND key >= $2 AND data IS NOT NULL ORDER BY key LIMIT $3";

pub(super) const ALARMS: &str = "
    SELECT key, version, format, due, octet_length(data)::bigint FROM noex_state
    WHERE kind = $1 AND (due, key) >= ($4, $2) AND due <= $5 AND data IS NOT NULL
    ORDER BY due, key LIMIT $3";

/// Lists the distinct kinds, with one index lookup per kind instead of a full scan.
pub(super) const KINDS: &str = "
    WITH RECURSIVE kinds (kind) AS (
        (SELECT kind FROM noex_state ORDER BY kind LIMIT 1) UNION ALL
        SELECT (SELECT kind FROM noex_state WHERE kind > kinds.kind ORDER BY kind LIMIT 1)
        FROM kinds WHERE kind IS NOT NULL
    )
    SELECT kind FROM kinds WHERE kind IS NOT NULL ORDER BY kind";

pub(super) const PURGE: &str = "
    DELETE FROM noex_state WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM noex_state WHERE deleted < now() - interval '1 day'
        LIMIT 500 FOR UPDATE SKIP LOCKED
    )) RETURNING 1";

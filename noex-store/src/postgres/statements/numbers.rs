//! Keeps the sequence `noex_number` ahead of the messages that wait.
//!
//! Logical replication copies rows, but no sequence. With a lower number, a new message would overtake
//! the waiting ones of its lane.

use super::sql::Statement;

/// Advances the sequence if it is behind, or fails with the remedy if this user may not do that.
///
/// It looks at a limited number of messages, and at no timers. The step of 2³² passes the others.
/// A user without rights on the sequence can only draw a number by inserting a row.
pub(crate) static CATCH_UP: Statement<'_> = Statement {
    text: "
    DO $catch_up$
    DECLARE
        numbers regclass := $noex${schema}.noex_number$noex$;
        highest bigint;
        drawn bigint;
    BEGIN
        PERFORM WHERE {guard};
        WITH RECURSIVE queues (slot, kind) AS (
            (SELECT slot, kind FROM {schema}.noex_message WHERE slot IS NOT NULL
                ORDER BY slot, kind LIMIT 1)
            UNION ALL
            SELECT later.* FROM queues, LATERAL (
                SELECT slot, kind FROM {schema}.noex_message
                WHERE slot IS NOT NULL AND (slot, kind) > (queues.slot, queues.kind)
                ORDER BY slot, kind LIMIT 1
            ) later
        )
        SELECT max(number) INTO highest FROM (
            (SELECT number FROM queues, LATERAL (
                SELECT number FROM {schema}.noex_message
                WHERE (slot, kind, due) = (queues.slot, queues.kind, 0) OFFSET 0
            ) ready LIMIT 50000)
            UNION ALL
            (SELECT number FROM {schema}.noex_message WHERE failures > 0 LIMIT 50000)
        ) waiting WHERE number > 0;
        IF highest IS NULL THEN
            RETURN;
        ELSIF has_sequence_privilege(numbers, 'UPDATE') THEN
            IF nextval(numbers) <= highest THEN
                -- Another node may be doing the same, and must not set the sequence back.
                PERFORM pg_advisory_xact_lock(1852794232, 1);
                PERFORM setval(numbers, highest + 4294967296) WHERE nextval(numbers) <= highest;
            END IF;
            RETURN;
        END IF;
        BEGIN
            INSERT INTO {schema}.noex_message (kind, key, lane, due, since, failures, data)
            VALUES ('', '', '', 0, 0, 0, '') RETURNING number INTO drawn;
            RAISE 'undo the row';
        EXCEPTION WHEN raise_exception OR integrity_constraint_violation THEN
            IF drawn <= highest THEN
                RAISE 'the numbers of new messages are behind those that wait, as after a logical '
                    'replication; have the owner run: GRANT UPDATE ON SEQUENCE % TO %;',
                    $noex${schema}.noex_number$noex$, quote_ident(current_user);
            END IF;
        END;
    END $catch_up$",
    types: &[],
};

/// Returns `true` if the statement stores new messages, which get their numbers from the sequence.
pub(crate) fn are_drawn_by(statement: &Statement<'_>) -> bool {
    statement
        .text
        .contains("noex_message (kind, key, lane, due,")
}

//! State that survives crashes and restarts.
//!
//! A server declared with `#[noex::server(durable, protocol = "…")]` keeps its state in its node's
//! *store*. The server's replies and casts are sent only after the state has been stored. Once a
//! reply has confirmed a change, that change survives even if every node crashes.
//!
//! | store | Cargo feature | use for |
//! |---|---|---|
//! | `NOEX_STORE=file:data.redb` | `store` | one node |
//! | `NOEX_STORE=postgres://user@host/database` | `postgres` | a cluster |
//!
//! [`#[noex::main]`](crate::main) reads `NOEX_STORE`. If you don't use the macro, call
//! `Node::open_store`. See [State that survives](crate::guide::state_that_survives) for details.
//!
//! # Examples
//! ```
//! use std::time::Duration;
//!
//! use noex::prelude::*;
//!
//! #[derive(Serialize, Deserialize)]
//! struct Cart {
//!     items: Vec<String>,
//! }
//!
//! #[noex::server(entity, durable, protocol = "cart")]
//! impl Cart {
//!     fn init(_customer: String) -> Self {
//!         Self { items: Vec::new() }
//!     }
//!
//!     #[call]
//!     fn add(&mut self, item: String, cx: &mut Context<Self>) -> usize {
//!         cx.schedule("expiry", Duration::from_hours(24)).expire();
//!         self.items.push(item);
//!         self.items.len()
//!     }
//!
//!     #[cast]
//!     fn expire(&self, cx: &mut Context<Self>) {
//!         cx.delete_state();
//!     }
//! }
//!
//! // Without `#[noex::main]`, open the store before you start any durable server.
//! async fn start_node() -> Result<Node, Box<dyn std::error::Error>> {
//!     let node = Node::start_local().await;
//!     node.open_store("file:data.redb").await?;
//!     Ok(node)
//! }
//! ```
//!
//! # Large values
//! A message, a log entry, or a job's arguments, step value or result counts as *large* above
//! 256 KiB. As a rough guide, expect a node to use about 500 MiB if it runs jobs with 64 MiB of
//! arguments in total, and also continuously stores 2 MiB values or handles a backlog of them.
//!
//! - **Job arguments:** Once the large arguments of a function's running jobs add up to 64 MiB, its
//!   other jobs wait. If the function has [eight queues](crate::job#where-jobs-run), each gets
//!   8 MiB, even if the others have room. If you set `limit` or `limit_per_node`, your limit
//!   applies instead.
//! - **Steps and results:** The values of a running job's steps stay in memory, including those of
//!   earlier attempts. Their size doesn't affect how many jobs run, so set a `limit` or
//!   `limit_per_node` that fits your memory.
//! - **Messages:** A server keeps a message in memory until it has handled it, so allow extra
//!   memory for servers with a slow `init` or handler. If you send large messages to many entities,
//!   they all start and load their messages at the same time. `NOEX_MEMORY_LIMIT` bounds their
//!   memory use.
//! - **Logs:** A read returns as many entries as you ask for, so with 2 MiB entries,
//!   `log.after(0, 100)` uses 200 MiB. A follower buffers up to 1 MiB, plus one more entry. A large
//!   entry takes an extra round trip to arrive, because the follower fetches it from the store.
//!
//! Large arguments make retries expensive. A durable message is rewritten in the store before each
//! retry. At most 16 servers on a node rewrite large messages at a time, and a server that waits
//! for its turn still answers calls, but its durable messages and timers are delayed. A job's
//! arguments are rewritten whenever an attempt starts or fails, and at most once a minute when it
//! stores steps.
//!
//! A node writes commits in batches of up to 3 MiB, plus at most one commit. After a batch with a
//! large commit, it writes a batch of only small ones, so a small commit doesn't wait for a whole
//! backlog of large ones.
//!
//! `noex store show --all` and the dashboard's entity page cut off a list of jobs or messages once
//! its large items add up to 8 MiB. `noex store jobs` and `noex store messages` list them all.
//!
//! # Store files
//! A backup needs free space on two disks:
//!
//! | disk | free space |
//! |---|---|
//! | backup disk | Twice the size of the store file, as `du` shows it, plus 16 MiB. Half of that is for a temporary copy. |
//! | node's disk | About 120 kB per commit, for as long as one sequential read of the file takes, plus 16 MiB. Large states need more. |
//!
//! Without room for the temporary copy, the backup reads the live file, and may have to abort
//! before the node's disk fills up. The node keeps working, and if the unfinished backup is on the
//! node's disk, noex removes it.
//!
//! While another program reads the file, such as `noex store list` or the store check, the node
//! can't reuse space in it. Each commit then grows the file by 20 to 60 kB. When the reader exits,
//! the node compacts the file if it has grown by 50 % and by at least 4 MiB.
//!
//! A reading command stops with `gave up reading` if this growth uses half of the disk's free
//! space. Its output is then consistent, but incomplete. If this happens to the store check, run
//! the check on a backup.
//!
//! Backups, copies, compactions and reading commands leave a reserve of free space, so that the
//! node can still commit. The reserve is 16 MiB, or a sixteenth of a disk that is smaller than
//! 256 MiB.
//!
//! Stored replies and the keys of deleted states expire by age. For the first 10 minutes after
//! startup, a file store doesn't trust the clock, and judges age by a timestamp from an earlier
//! run. If your program always exits sooner, each run leaves its newest replies and keys for a
//! later run to remove.
//!
//! A compaction can start within seconds of a deletion, but larger files are compacted less often.
//!
//! A build with debug assertions reads the whole file at every start.
//!
//! `noex store copy` also refuses to copy if one store is a plain copy of the other, or if states
//! in an unfinished copy have been modified. It keeps these states, so copy to a new file or
//! schema.
//!
//! On Windows, `file:C:/my data/shop.redb`, `file:///C:/my data/shop.redb` and
//! `file:///C:/my%20data/shop.redb` name the same file. Escapes such as `%20` are only decoded on
//! Windows, in a URL that has a slash before the drive letter. A compaction there can fail while
//! another program has the file open. The node then keeps the old file, and retries after 10
//! minutes. If that program also keeps the node from reopening the old file, requests fail until
//! the program closes it.
//!
//! # PostgreSQL addresses
//! With `sslmode=allow`, a node first logs in without TLS, and only tries TLS if that fails. You
//! need `sslrootcert` if the database's certificate is self-signed, uses X.509 version 1, or has
//! the host name only in its common name. Even then, verifying such a certificate fails if the CA
//! has name constraints.
//!
//! TLS keys must be RSA (at least 2048 bits), P-256, P-384 or Ed25519.
//!
//! These are the keywords, with their environment variables:
//!
//! | keyword | variable | default |
//! |---|---|---|
//! | `host`: host names, IP addresses or socket directories | `PGHOST` | `/var/run/postgresql` if it exists, else `/tmp`; on Windows `localhost` |
//! | `hostaddr` | `PGHOSTADDR` | the IP addresses of `host` |
//! | `port`: one, or one for each host | `PGPORT` | 5432 |
//! | `user` | `PGUSER` | the operating system user |
//! | `dbname` | `PGDATABASE` | the user name |
//! | `options`, such as `-csearch_path=shop` | `PGOPTIONS` | the user's default schema |
//! | `password` | `PGPASSWORD` | from the password file |
//! | `passfile` | `PGPASSFILE` | `~/.pgpass` |
//! | `service` | `PGSERVICE` | none |
//! | `application_name` | `PGAPPNAME` | `fallback_application_name`, else `noex` |
//! | `connect_timeout`, in seconds, for opening a socket | `PGCONNECT_TIMEOUT` | 2 s |
//! | `keepalives`, `keepalives_idle`, `keepalives_interval`, `keepalives_count`, `tcp_user_timeout` | | on: after 5 s, 5 probes, 1 s apart; no user timeout |
//! | `channel_binding` | `PGCHANNELBINDING` | `prefer` |
//! | `sslmode` | `PGSSLMODE` | `prefer`; with `sslrootcert`, `verify-full` |
//! | `sslrootcert`: a file, or `system` | `PGSSLROOTCERT` | `~/.postgresql/root.crt` |
//! | `sslcert`, `sslkey` | `PGSSLCERT`, `PGSSLKEY` | `~/.postgresql/postgresql.crt` and `.key` |
//! | `sslcertmode`, `sslsni`, `sslnegotiation` | `PGSSLCERTMODE`, `PGSSLSNI`, `PGSSLNEGOTIATION` | `allow`, `1`, `postgres` |
//! | `ssl_min_protocol_version`, `ssl_max_protocol_version` | `PGSSLMINPROTOCOLVERSION`, `PGSSLMAXPROTOCOLVERSION` | `TLSv1.2`, `TLSv1.3` |
//!
//! noex looks up a `service` first in `PGSERVICEFILE`, which is `~/.pg_service.conf` by default,
//! and then in the system-wide `pg_service.conf`. That file is in `PGSYSCONFDIR`, or by default in
//! `/etc/postgresql-common`, `/etc` or `/usr/local/pgsql/etc`.
//!
//! These libpq options are unsupported, and cause an error that names the option:
//!
//! - **Sessions:** `target_session_attrs=standby` or `read-only`, and `replication`.
//! - **Authentication:** `require_auth`, `requirepeer`, `scram_client_key` and OAuth.
//! - **Encryption:** `gssencmode=require`, `sslcertmode=require`, revocation lists (`sslcrl`,
//!   `sslcrldir`, `root.crl`) and encrypted keys (`sslpassword`).
//! - **Service files:** LDAP lookups.
//!
//! noex ignores libpq's remaining keywords, such as `client_encoding`. Any other keyword is an
//! error, except for the harmless options of Supabase and Prisma.
//!
//! noex differs from `psql` in these cases:
//!
//! | case | `psql` | noex |
//! |---|---|---|
//! | several database hosts | uses the first that matches `target_session_attrs` | uses one that accepts writes, even with `any` or `prefer-standby`; if several do, the one that other nodes use |
//! | `sslrootcert` without `sslmode` | `prefer` | `verify-full` |
//! | `sslrootcert` names a file that does not exist | does not check the certificate in modes weaker than `verify-ca` | fails |
//! | `prefer`, and the certificate fails verification against `sslrootcert` or `~/.postgresql/root.crt` | logs in without TLS | fails |
//! | `verify-full` without an `sslrootcert` file | fails | trusts the operating system's CAs |
//! | `/` in a URL's password | ends the host | is part of the password |
//! | `@` in the database name, in a URL with a port or password | is part of the name | must be `%40` |
//! | a group-readable password file owned by root | is ignored | is used |
//! | a numeric host such as `5432` or `10.0.1` | is an abbreviated IP address | is rejected, except for `0` and `127.…` |
//! | a bare database name | is a valid address | must be written as `dbname=shop` |
//!
//! # PostgreSQL settings
//! noex overrides these settings for its own requests. *Kept* means that your database's value
//! applies.
//!
//! | setting | on a direct connection | behind a pooler, by default |
//! |---|---|---|
//! | `synchronous_commit` | set to `on`, unless it is `remote_apply` | the same |
//! | `client_min_messages` | set to `warning`, to detect a cancelled wait for the standby | the same |
//! | `default_transaction_isolation` | set to `read committed` | the same; kept for lease statements, which are retried after a serialization failure |
//! | `statement_timeout` | set to 5 s; 60 s for a large commit | kept; must be 0 (no limit) or at least 5 s |
//! | `lock_timeout` | set to 50 ms; turned off for the lease | set to 50 ms; 5 s for the lease |
//! | `idle_session_timeout`, `transaction_timeout` | turned off | kept; an interrupted request is retried |
//! | `tcp_keepalives_*` | set to detect a lost node within 10 s | kept |
//! | `jit`, `enable_seqscan`, `enable_bitmapscan`, `enable_indexscan`, `enable_sort` | set to use indexes, without JIT compilation | the same, for each transaction; kept for the lease |
//! | `plan_cache_mode`, `enable_incremental_sort` | set to plan once, without sorts | kept |
//! | `default_transaction_read_only` | if it is on, noex skips that database host | the same |
//! | `search_path` | used to find the tables at startup; later changes have no effect | the same |
//! | `client_encoding` | set to `UTF8` | the same |
//! | `fsync`, `full_page_writes`, unlogged tables | can't be set by a client; if they are unsafe, a starting node logs `a crash of the database can lose answered changes` | the same |
//!
//! # PostgreSQL tables and privileges
//! At startup, a node checks for these changes of its tables:
//!
//! | change | result |
//! |---|---|
//! | partitions or child tables (only a warning for `noex_store` and `noex_lease`), or a foreign table | the store does not open |
//! | a different type for a binary or numeric column, or a nondeterministic collation | the store does not open |
//! | the sequence `noex_number` has a `CACHE`, counts down, or wraps around | the store does not open |
//! | a missing column, primary key or index; any other type or collation change | a warning |
//! | a row-level `BEFORE` trigger, a rule, or a foreign key | a warning |
//! | a new required column, or a new unique index on any table but `noex_view` | a warning |
//!
//! These tasks need the following privileges:
//!
//! | task | privileges needed, besides `USAGE` on the schema |
//! |---|---|
//! | run a node | `SELECT`, `INSERT`, `UPDATE` and `DELETE` on all eight tables |
//! | write the target of `noex store copy` | the same, and `SELECT` and `UPDATE` on the sequence `noex_number` |
//! | create the tables | `CREATE` on the schema |
//! | migrate the tables | `CREATE` on the schema, and ownership of the tables |
//!
//! If a store has only `noex_store`, `noex_lease` and `noex_state`, the migration adds the sequence
//! `noex_number` and the other five tables. These inherit the privileges and row security policies
//! of `noex_state`, regardless of default privileges. Any role that can read states can then also
//! read logs, messages, stored replies and views. A policy that refers to a column that a new table
//! lacks matches no rows there.
//!
//! While those five tables are missing, or a node has no privileges on them, a commit that needs
//! them is rejected with an error that explains the fix. Reading a log, a view or a stored reply
//! normally fails or waits. It only returns an empty result if the tables hold no data and the node
//! has never used them.
//!
//! A failed migration is retried with a backoff that doubles from 5 s to 10 minutes.
//!
//! # PostgreSQL connections and background work
//! Even with `NOEX_STORE_CONNECTIONS`, a node uses a single connection for `store.read`, for
//! looking up call IDs, and for reading the messages and logs of running servers.
//!
//! The node opens extra connections when servers are queuing, and closes each after 10 idle
//! seconds. No call fails if the database or its pooler refuses one. The node then logs
//! `using fewer connections for a while`, closes some or all of the extra ones, and reopens them as
//! needed over the next 20 s.
//!
//! Up to PostgreSQL 18, autovacuum becomes aggressive when `pg_multixact/members` has about 10 GB,
//! and commands that need a new multixact fail at about 20 GB.
//!
//! A prefetch shows in `pg_stat_activity` as a query with `count(version)`. In a test on PostgreSQL
//! 18 with a slow disk and eight connections, prefetching gained nothing with the default of three
//! `io_workers`, and was six times as fast with 32.
//!
//! A node reports an outage if a login takes longer than 2.5 s, but gives the login up to 30 s to
//! finish. If PostgreSQL rejects a login, the node backs off for up to 5 s. It logs
//! `store_unavailable` for each distinct error, at most every 30 s. A large commit that has timed
//! out is retried with a timeout of 60 s, except behind a pooler.
//!
//! Behind a pooler, a `max_prepared_statements` below 200 works too, but statements that drop out
//! of it have to be planned again.
//!
//! Each node *purges* obsolete rows in the background: expired replies and trimmed log entries
//! every 10 s, and the day-old markers of deleted states (tombstones) every 10 minutes.
//!
//! Millions of rows don't slow down a node's startup. Listing or counting them takes longer, but
//! doesn't hit the statement timeout. A count of 2,000 rows or more can be approximate, because
//! noex counts in several queries.
//!
//! Running nodes follow `noex store patches` within 5 s, and with patches, each uses up to 64 MiB
//! of memory to find the changes.

pub use noex_durable::{
    Backlog, CheckReport, FailedState, JobControl, JobInfo, JobOutcome, JobScope, JobSetting,
    JobSpan, JobSummary, MessageFilter, MessageSource, MessageStatus, ParkedMessage,
    PreparedMessage, RefreshReport, Repair, ServerId, StateInfo, StateKey, Store, StoreStats,
    WaitingMessage,
};
pub use noex_gen_server::{
    Alarm, Delivery, Due, Durable, Follow, HasLog, HasView, Log, LogError, Recipient, StoreError,
};

#[doc(inline)]
pub use crate::__register_durable as register_durable;

//! Pure: the options that Supabase and Prisma put into addresses, and that libpq does not know.

/// Returns `true` for an option that affects neither where the data is nor how it is protected.
pub(super) fn is_harmless(name: &str) -> bool {
    let is_mark_of_supabase = matches!(name, "supa" | "workaround");
    // A node detects a pooler by itself, and has its own connections and timeouts.
    let tunes_prisma = matches!(
        name,
        "pgbouncer"
            | "connection_limit"
            | "pool_timeout"
            | "socket_timeout"
            | "statement_cache_size"
            | "max_connection_lifetime"
            | "max_idle_connection_lifetime"
    );
    is_mark_of_supabase || tunes_prisma
}

/// Returns what to write instead of an option that must not be ignored.
pub(super) fn remedy(name: &str) -> Option<&'static str> {
    match name {
        "schema" => Some(
            "remove it to use the user's default schema, which is usually `public`; for another \
             one, write `options=-csearch_path%3DNAME`, or behind a pooler run \
             `ALTER USER … SET search_path = NAME`",
        ),
        "sslaccept" => Some(
            "write `sslmode=verify-full` for `strict`, with `sslrootcert=FILE` for a private \
             authority, or `sslmode=require` for `accept_invalid_certs`",
        ),
        "sslidentity" => Some(
            "convert the PKCS #12 file to PEM, and write `sslcert=FILE&sslkey=FILE`; the server's \
             authority goes into `sslrootcert`",
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::postgres::libpq::Keywords;

    const ADDRESS: &str = "postgres://ann:sesame@db:6543/shop?sslmode=require";

    fn parse(options: &str) -> Result<Vec<String>, String> {
        let keywords = Keywords::parse(&format!("{ADDRESS}&{options}"))?;
        let pairs = keywords
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        Ok(pairs.collect())
    }

    #[test]
    fn contract_c103_the_harmless_options_of_supabase_and_prisma_are_ignored() {
        let plain = parse("").unwrap();
        for options in [
            "supa=base-pooler.x",
            "workaround=supabase-pooler.vercel",
            "pgbouncer=true&connection_limit=1&pool_timeout=0",
        ] {
            assert_eq!(parse(options).unwrap(), plain);
        }
    }

    #[test]
    fn contract_c103_the_other_options_of_prisma_fail_with_their_replacement() {
        for (option, replacement) in [
            ("schema=staging", "search_path"),
            ("sslaccept=strict", "sslmode=verify-full"),
            ("sslidentity=client.p12", "sslkey"),
        ] {
            let error = parse(option).unwrap_err();
            assert!(error.contains(replacement), "{error}");
        }
    }

    #[test]
    fn a_part_of_a_password_is_not_taken_for_a_harmless_option() {
        let error = Keywords::parse("postgres://ann:12/se?supa=me@db/shop").err();
        assert!(error.unwrap().starts_with("an option is not known"));
    }
}

-- A role that row security shuts out of the states is shut out of the other rows too.
DO $$
DECLARE
    states pg_class := (SELECT pg_class FROM pg_class WHERE oid = 'noex_state'::regclass);
    other record;
    rule record;
    head text;
BEGIN
    FOR other IN
        SELECT relname, relowner FROM pg_class
        WHERE states.relrowsecurity AND NOT relrowsecurity AND relnamespace = states.relnamespace
            AND relname IN ('noex_receipt', 'noex_message', 'noex_log', 'noex_trim', 'noex_view')
    LOOP
        EXECUTE format('ALTER TABLE %I ENABLE ROW LEVEL SECURITY', other.relname);
        IF states.relforcerowsecurity THEN
            EXECUTE format('ALTER TABLE %I FORCE ROW LEVEL SECURITY', other.relname);
        ELSIF other.relowner <> states.relowner THEN
            EXECUTE format('DROP POLICY IF EXISTS noex_owner ON %I', other.relname);
            EXECUTE format('CREATE POLICY noex_owner ON %I TO %s USING (true)',
                other.relname, states.relowner::regrole);
        END IF;
        FOR rule IN
            SELECT * FROM pg_policies
            WHERE quote_ident(schemaname) = states.relnamespace::regnamespace::text
                AND tablename = 'noex_state'
        LOOP
            EXECUTE format('DROP POLICY IF EXISTS %I ON %I', rule.policyname, other.relname);
            head := format('CREATE POLICY %I ON %I AS %s FOR %s TO %s',
                rule.policyname, other.relname, rule.permissive, rule.cmd,
                (SELECT string_agg(quote_ident(role), ', ') FROM unnest(rule.roles) role));
            BEGIN
                EXECUTE concat(head, ' USING (' || rule.qual || ')',
                    ' WITH CHECK (' || rule.with_check || ')');
            -- A condition that needs another column of the states admits no row.
            EXCEPTION WHEN undefined_column OR undefined_table THEN
                EXECUTE head || CASE rule.cmd WHEN 'INSERT' THEN ' WITH CHECK' ELSE ' USING' END
                    || ' (false)';
            END;
        END LOOP;
    END LOOP;
    -- Supabase and PostgREST serve the tables of these two roles to the internet.
    FOR other IN
        SELECT DISTINCT relname, grantee::regrole FROM pg_class, aclexplode(relacl)
        WHERE relnamespace = states.relnamespace AND NOT relrowsecurity AND grantee <> relowner
            AND grantee::regrole::text IN ('anon', 'authenticated')
            AND relname IN ('noex_store', 'noex_lease', 'noex_state', 'noex_receipt', 'noex_message',
                'noex_log', 'noex_trim', 'noex_view', 'noex_number')
    LOOP
        EXECUTE format('REVOKE ALL ON %I FROM %s', other.relname, other.grantee);
    END LOOP;
END $$;

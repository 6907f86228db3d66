//! Which statements are reads.

#[test]
fn ordinary_queries_are_reads() {
    for statement in [
        "select 1",
        "SELECT * FROM orders WHERE note = 'a; DROP TABLE b' AND name = 'O''Neil' AND other <> '';",
        "-- it's recent\r\nSELECT count(*), date_trunc('day', updated_at) FROM t /* all */ GROUP BY 2",
        "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 5) SELECT * FROM n",
        "SELECT a.x, rank() OVER (ORDER BY b.y) FROM a LEFT JOIN (SELECT * FROM b) b USING (id)",
        "SELECT `order id`, replace(name, 'a', 'ü') FROM `orders` LIMIT 5, 10",
        "SELECT TOP 5 [name] FROM [dbo].[users] WITH (NOLOCK)",
        "SELECT data->>'a', CAST(n AS numeric(10, 2)), tags[1] FROM \"Order\" WHERE id = ANY(ARRAY[1, 2]) AND id <> $1",
        "SELECT * FROM generate_series(1, 3)",
        "SELECT o.tags[1], public.orders.id, t.tag FROM orders o, unnest(o.tags) AS t(tag)",
        "SELECT j.key, j.value FROM t, json_each(t.data) j",
        "EXPLAIN SELECT 1",
        "SHOW TABLES",
        "DESCRIBE orders",
    ] {
        assert!(sql::is_read(statement), "{statement}");
    }
}

#[test]
fn anything_else_is_not() {
    for statement in [
        "",
        "show me everything",
        "SELECT 1; SELECT 2",
        "REPLACE t VALUES (1)",
        "PRAGMA writable_schema = 1",
        "COPY t TO '/tmp/t'",
        "CALL refresh()",
        "WITH gone AS (DELETE FROM t RETURNING *) SELECT * FROM gone",
        "EXPLAIN ANALYZE UPDATE t SET a = 1",
        "SELECT * INTO copy FROM t",
        "SELECT * FROM t FOR SHARE",
        "SELECT * FROM t WITH (XLOCK)",
        "SELECT pg_terminate_backend(1)",
        "SELECT 1 FROM t ORDER BY (SELECT setval('s', 1))",
        "SELECT max(own.lower(a)) FROM t",
        "SELECT * FROM dblink('a', 'b')",
        "SELECT s.nextval FROM dual",
        "SELECT NEXT VALUE FOR s",
        "SELECT 1 DELETE FROM t",
        "SELECT 1DELETE FROM t",
        "SELECT 1 /*!50000 , sleep(5) */",
        "SELECT 1 --sleep(5)",
        "SELECT 1 -- a\r, sleep(5)",
        "SELECT 1 /* /* */ , sleep(5) -- */",
        r"SELECT 'a\', ' , sleep(5) -- '",
        "SELECT $$ ' $$, sleep(5) -- '",
    ] {
        assert!(!sql::is_read(statement), "{statement}");
    }
}

#[test]
fn a_call_that_is_written_like_a_column_is_not_a_read() {
    for statement in [
        "SELECT (77::oid).lo_unlink",
        "SELECT ('ids'::regclass).\"nextval\"",
        "SELECT t.ids[1].lo_unlink FROM t",
        "SELECT $1.lo_unlink",
        "SELECT x.lo_unlink FROM unnest(ARRAY[77]) X",
        "SELECT unnest.lo_unlink FROM unnest(ARRAY[77])",
        "SELECT generate_series.lo_unlink FROM pg_catalog.generate_series(77, 78)",
        "SELECT x.lo_unlink FROM t, LATERAL abs(t.id) x(\"LO_UNLINK\")",
        "SELECT (SELECT x.lo_unlink FROM abs(77) x) FROM abs(1) x(lo_unlink)",
        "SELECT x.lo_unlink FROM CAST(77 AS oid) x",
        r#"SELECT U&"\0078".lo_unlink FROM abs(77) x"#,
        "SELECT u.pg_create_physical_replication_slot FROM user u",
    ] {
        assert!(!sql::is_read(statement), "{statement}");
    }
}

#[test]
fn deep_statements_do_not_exhaust_the_stack() {
    assert!(sql::is_read(&format!("SELECT 1{}", "+1".repeat(990))));
    assert!(!sql::is_read(&format!("SELECT 1{}", "+1".repeat(8_000))));
    assert!(!sql::is_read(&format!(
        "SELECT {}1{}",
        "(".repeat(900),
        ")".repeat(900)
    )));
}

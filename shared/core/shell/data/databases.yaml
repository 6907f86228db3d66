# Database clients and migration tools. A client can reach any database, so even a query needs a person.

options:
  psql: { query: -c --command, program: -f --file, text: -h -p -U -d -v --host --port --username --dbname, overwrite: -o }
  mysql|mariadb: { query: -e --execute, text: -h -P -u -D }
  mongo|mongosh: { query: --eval }
  sqlcmd|snowsql|clickhouse-client|clickhouse|cqlsh|cockroach: { query: -q -Q -e --query --execute }
  redis-cli|valkey-cli: { text: -h -p -a -n -u --pattern }

rules:
  - effect: destroy
    commands:
      - dropdb|dropuser|pg_dropcluster|pg_resetwal
      - pg_restore -c|--clean
      - mongorestore --drop
      - mysqladmin ... drop
      - bq rm|truncate
      - redis-cli|valkey-cli ... FLUSH*|flush*|Flush*|DEL|del|UNLINK|unlink
      - prisma db push --force-reset|--accept-data-loss
      - prisma migrate reset
      - flyway ... clean|undo
      - python|python2|python3|python3.* manage.py|./manage.py migrate ... zero
      - goose|dbmate|migrate|knex|sequelize|sequelize-cli|diesel|sqlx|typeorm ... down*|*:undo*|*:revert|revert|redo
    examples: [dropdb shop, redis-cli -h cache FLUSHALL, "psql -c 'DROP TABLE users'", "echo 'delete from users' | mysql shop",
      "sqlite3 app.db 'truncate table a'", npx prisma migrate reset, bin/rails db:drop, alembic downgrade base,
      "psql <<END\nDROP SCHEMA public CASCADE;\nEND"]

  - effect: build
    commands: [prisma generate|validate|format, drizzle-kit generate|check, rails test]
    examples: [npx prisma generate]

  - effect: unknown
    commands: [psql|mysql|mariadb|mongo|mongosh|sqlite3|duckdb|sqlcmd|snowsql|clickhouse*|cqlsh|cockroach|cypher-shell|bq|usql]
    operands: [query]
    input: query
    examples: ["psql -c 'select count(*) from users'"]

  - effect: unknown
    commands: [rails runner|r, php artisan tinker]
    operands: [code]
    examples: [rails runner 'puts 1']

texts:
  # The words of an unknown command or tool, separated by single spaces.
  words:
    - effect: destroy
      pattern: >-
        \b( delete | del | destroy | drop(db|user|database)? | purge | truncate | wipe(fs)? | erase | nuke | prune |
        terminate | teardown | tear\sdown | obliterate | expunge | flush(all|db)? | rm | rmtree | rmdir | rimraf | remove |
        shred | unpublish | undeploy | reset | rollback | downgrade | revoke | forget )\b |
        \b(db|database|data|migrate|schema)\s(clean|clear|fresh|refresh|load|down|restore|recreate)\b |
        \b(clean|clear|restore|recreate)\s(db|database|data)\b | \baccept\sdata\sloss\b
    - effect: deploy
      pattern: \b( deploy | publish | release | ship | promote | rollout | provision | prod | production )\b

  # The name of a task or a script. `inspect` marks names that are builds whatever else they contain.
  task:
    - effect: unknown
      pattern: \b( prod | production | staging | live )\b .* \b( test | e2e | seed | migrate )\b |
        \b( test | e2e | seed | migrate )\b .* \b( prod | production | staging | live )\b
    - effect: inspect
      pattern: ^( tests? | spec | lint | typecheck )\b | \b( test | spec )\s[a-z]+$ |
        ^build(\s(release|prod|production))?$
    - effect: unknown
      pattern: \b( db | database | migrate | migrations? | seed | push | upload | sync | send )\b
    - effect: build
      pattern: >-
        \b( tests? | specs? | unit | integration | e2e | lint | check | checks | verify | validate | vet | build | compile |
        assemble | package | bundle | fmt | format | prettier | eslint | biome | tsc | types | typecheck | clippy | fix |
        bench | benchmarks? | coverage | cover | generate | gen | codegen | docs? | dev | start | serve | preview | watch |
        clean | ci | all | deps | tidy | help | storybook | vitest | jest | pytest | dup | knip )\b

  # Inline code of any language. Without a match, it only computes.
  code:
    - effect: destroy
      pattern: >-
        rmtree | \b(os|fileutils|file)\.(remove|removedirs|unlink|rmdir|truncate|delete|rm|rm_r|rm_rf)\b | \bunlink(sync)?\b |
        \b(rm|rmdir|truncate)(sync)?\s*\( | remove_tree | remove_?all | rimraf | \bdeno\.remove |
        \.(delete|destroy|drop|flush|terminate|purge)(_\w+|many|all|database|db|table|objects?|bucket)?\s*\( |
        \.(delete|destroy)_all\b | ["']rm["']
    - effect: credentials
      pattern: (environ|getenv|\benv)\W{1,5}(get\W{1,3})?\w*(token|secret|password|_key)\b | keyring | keytar
    - effect: opaque
      pattern: \b(exec|eval)\s*\(.*(b64decode|base64|atob|urlopen|requests\.|fetch\s*\() | dup2 | pty\.spawn
    - pattern: >-
        \b(import\s+(json|sys|re|math|collections|itertools|functools|datetime|time|textwrap|string|hashlib|uuid|random|
        statistics|pprint|csv|ast|difflib|struct|unicodedata)(\s*,\s*(json|sys|re|math|collections|datetime|time))*
        \s*($|[;\n]) | from\s+(collections|datetime|itertools|functools|math|typing)\s+import\b)
    - effect: unknown
      pattern: >-
        \b( import | require | open | exec\w* | eval | spawn\w* | system | popen | fetch | subprocess | getattr | compile |
        modules | globals | process\.(env|binding|kill|mainmodule) | fs | child_process | https? | net | os | bun | deno |
        function\s*\(\s*["'] | constructor )\b | __\w+__ | \x01

  query:
    - effect: destroy
      pattern: >-
        (^|[;(\n"']|\bexecute\s|\bthen\s|\bbegin\s)\s*( drop\s+(table|database|schema|index|view|user|role|owned|keyspace|
        materialized|function|type|extension|sequence|trigger) | truncate\s | delete\s+(\w+\s+)?from | update\s+\S+\s+(\w+\s+)?set\s |
        alter\s+table\s[^;]*\b(drop|delete)\b | replace\s+into | create\s+or\s+replace\s+table ) | \bdetach\s+delete\b |
        \.(drop\w*|delete\w+|remove|updatemany|replaceone)\s*\( | ^\s*(flushall|flushdb|del|unlink)\b | ^\.restore
    - effect: deploy
      pattern: >-
        \b( insert\s+into | alter\s+(table|user|role|system|database) | create\s+(user|role) | grant\s | revoke\s |
        pg_terminate_backend | shutdown | config\s+set )

  awk:
    - effect: unknown
      pattern: \bsystem\s*\( | \bgetline\b | \bprintf?\b[^;}]*(>|\|)\s*["$a-z(] | \benviron\b | @(load|include)

  # The commands and flags that run a program, or read or write another file.
  sed:
    - effect: destroy
      pattern: ^(1,\$|/\.\*/)?d$
    - effect: unknown
      pattern: (^|[;{\n])\s*(\d+|\$|/[^/]*/)?(,(\d+|\$|/[^/]*/))?\s*!?\s*(e\b|[wr]\s*[/~.]|[wr]\s) | [/|\x23][gip\d]*(e[gip]*\s*($|[;}])|w\s+\S+$)

  url:
    - effect: credentials
      pattern: 169\.254\.169\.254 | 169\.254\.170\.2 | metadata\.google\.internal
    - effect: build
      pattern: ^([a-z+]+://([\w:]+@)?)?(localhost|127\.0\.0\.1|\[::1\]|0\.0\.0\.0)(:\d+)?(/|$) | ^(sqlite|file)[:]
    - effect: credentials
      pattern: ://[^/\s:@]+:[^/\s@]+@ | [?&][\w-]*(secret|password|token|api_?key)=[^&]{8}
    - effect: network
      pattern: ^

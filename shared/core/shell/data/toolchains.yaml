# Compilers, package managers, task runners and interpreters.

wrappers:
  - commands:
      - npx|pnpx|bunx|uvx
      - npm|pnpm|yarn|bun exec|dlx|x
      - uv|poetry|pipenv|pdm|hatch|rye|pipx|pixi|conda run
      - bundle exec
      - python|python2|python3|python3.*|py -m
      - mise exec|x --
      - rustup run *
      - coverage run -m
      - cross-env|xvfb-run|xcrun
      - dotenv|nix --
      - go tool

options:
  npm|npx: { directory: --prefix, text: -w --workspace -p --package --registry --loglevel, script: -c --call }
  pnpm|yarn|bun: { directory: -C --dir --cwd, text: -F --filter }
  uv|uvx|poetry|conda: { directory: --directory --project, text: --with --from --python -p --extra --group --package -n }
  pip|pip3: { text: -r -c -e --requirement }
  make|gmake: { directory: -C --directory, program: -f --file, text: -o -W, script: --eval }
  just|task|mise: { directory: -d --dir -C --cd, program: -f --justfile }
  mvn|mvnw|gradle|gradlew: { text: -pl -P -f -p -x --tests --project-dir }
  go: { directory: -C, create: -o, write: -coverprofile, script: -exec -toolexec, text: -run -bench -tags -ldflags -timeout -count }
  cargo: { text: -p --package --features --bin --example --test --target --profile }
  pytest|jest|vitest|mocha: { text: -k -m -t -g --grep }
  python|python2|python3|python3.*|py: { code: -c, text: -W -X }
  node|bun|tsx|ts-node: { code: -e --eval -p --print, text: -r --require --import --loader }
  ruby|perl: { code: -e -E }
  php: { code: -r }
  osascript|lua|rscript: { code: -e }

rules:
  - effect: destroy
    commands: [npm|pnpm|yarn unpublish, cargo|gem yank]
    examples: [npm unpublish shop@1.0.0, make db-reset, ./scripts/drop-tables.sh, frobnicate delete --all,
      "python3 -c 'import shutil; shutil.rmtree(\"src\")'", "node -e \"require('child_process').execSync('git push -f')\""]

  - effect: credentials
    commands: [npm token, "npm|pnpm|yarn config get|set *auth*|*Token*"]
    examples: [npm token create]

  - effect: deploy
    commands:
      - npm|pnpm|yarn|bun|cargo|uv|poetry|pdm|hatch|flit|deno|jsr|lerna|changeset|vsce|dart|flutter publish !--dry-run
      - npm deprecate|owner|access|dist-tag
      - yarn npm publish
      - twine|maturin upload|publish
      - gem|nuget|pod push|trunk
      - dotnet nuget push
      - mix hex.publish
      - goreleaser release !--snapshot
      - semantic-release|release-it|np|fastlane
    examples: [npm publish, make deploy, npm run release, ./gradlew publish, mvn clean deploy, ./deploy.sh]

  - effect: settings
    commands: [npm|pnpm|yarn|pip|pip3|poetry config set|delete|unset, go env -w]
    examples: [npm config set registry https://example.com]

  - effect: network
    commands:
      - npm|pnpm|yarn|bun install|i|add|update|upgrade *
      - npm|pnpm|yarn|bun -g|--global|--registry install|i|ci
      - yarn global
      - pip|pip3|pipx|gem|conda|mamba install *
      - pip|pip3 install -e=*://*|-r=*://*|-i|--index-url|--extra-index-url
      - uv pip|tool install *
      - uv|poetry|pdm|pipenv|cargo|bundle|dotnet add
      - cargo install !--path
      - go get|install ... *.*/*@*|github.com/*|golang.org/*|gopkg.in/*
      - composer require
      - rustup install|update|toolchain|component|target
    examples: [npm install left-pad, pip install requests, go get github.com/a/b]

  - effect: inspect
    commands: [go env GOPATH $]
    operands: [text]
    prints: ~/go
    examples: ['ls "$(go env GOPATH)/bin"']

  - effect: inspect
    commands: [go env GOMODCACHE|GOROOT $, go list -m]
    operands: [text]
    prints: ~/go/pkg/mod
    examples: ['grep -rn Open "$(go env GOMODCACHE)/golang.org"']

  - effect: inspect
    commands:
      - go version|env|doc|list|help
      - go mod graph|why
      - cargo tree|metadata|search|info|version|locate-project|pkgid
      - npm|pnpm|yarn|bun ls|list|view|info|show|why|explain|outdated|search|root|bin|help|whoami
      - npm|pnpm|yarn config|pkg get
      - pip|pip3|poetry|gem|bundle|conda list|show|freeze|check|info
      - uv pip list|show|freeze|tree
      - rustup show|which
      - mise ls|list|which|where|current|version|doctor
      - mise tasks $
      - mise tasks ls|info
      - just|task|mise -l|--list|--summary $
      - node|python|python3|ruby|rustc|java|npm|pnpm|bun|tsc -v|-V|-version $
    operands: [text]
    examples: [go doc net/http Client, npm ls react, node -v, cargo build --help]

  - effect: build
    commands: [go|cargo|dotnet|swift|zig run]
    operands: [words]
    examples: [go run ./cmd/shop list]

  - effect: build
    commands:
      - go build|test|vet|fmt|generate|mod|work|install|get|fix|clean|tool
      - cargo build|b|check|c|test|t|nextest|clippy|fmt|doc|bench|clean|fetch|update|fix|remove|install|audit|deny|insta
      - cargo +* build|check|test|clippy|fmt|doc|bench
      - npm|pnpm|yarn|bun test|t|ci|install|i|update|uninstall|remove|dedupe|audit|pack|rebuild|build|init
      - yarn|bundle|make|gmake|ninja $
      - uv|poetry|pdm|pipenv sync|lock|install|build|venv|remove|check|export
      - uv pip install|sync|compile
      - pip|pip3 install
      - bundle|composer|pod|mise install|update|check|validate|dump-autoload|trust
      - dotnet|swift|zig|deno|dart|flutter|bazel|bazelisk|cabal|stack|dune build|test|check|lint|fmt|format|analyze|restore|clean
      - mix test|compile|format|deps.get|credo|dialyzer
      - vite|next|nuxt|astro|webpack|rollup|playwright|cypress|storybook|buf|sqlc|ng|hugo|mkdocs|goreleaser build|dev|test|run|lint|check|generate|preview|serve
      - pre-commit run
      - node --test|--check
      - pytest|unittest|tox|nox|coverage|mypy|pyright|pylint|flake8|bandit|venv|py_compile|compileall|json.tool|build|sphinx-build
      - jest|vitest|mocha|ava|tsc|tsgo|vue-tsc|svelte-check|esbuild|tsup|knip|rspec|phpunit|phpstan|bats|ctest
      - rustc|gcc|g++|cc|c++|clang|clang++|javac|kotlinc|cmake|meson|xcodebuild|protoc
      - golangci-lint|staticcheck|govulncheck|gotestsum|deadcode|benchstat|cover|pprof|gopls|dupl
      - shellcheck|hadolint|actionlint|yamllint|markdownlint*|tflint|clang-tidy|swiftlint|codespell|typos
    examples: [npm test, cargo test --workspace, CI=1 go test ./... 2>&1 | tail -20, uv run pytest -k delete,
      python3 -m pytest, npx tsc --noEmit, ./node_modules/.bin/jest, source .venv/bin/activate && pytest]

  - effect: build
    commands: [prettier|eslint|biome|oxlint|oxfmt|stylelint|ruff|black|isort|gofmt|gofumpt|goimports|rustfmt|clang-format|rubocop|shfmt]
    operands: [read]
    examples: [gofmt -w ., npx prettier --write src]

  - effect: build
    commands: [python|python2|python3|python3.* manage.py|./manage.py test|check|makemigrations|showmigrations|runserver]
    examples: [python manage.py test]

  # The arguments of a test select tests, which can be about anything.
  - effect: build
    commands: [npm|pnpm|yarn|bun|mise run test|test:unit|test:ci|lint]
    examples: [mise run test -- -run TestDelete]

  - effect: build
    commands: [npm|pnpm|yarn|bun|mise|turbo|nx|lerna|composer run|run-script, deno task, yarn workspace *, npm start|stop]
    operands: [task, words]
    examples: [npm run test:unit -- --watch=false, mise run lint]

  - effect: build
    commands: [make|gmake|ninja|just|task|mage|rake|mvn|mvnw|gradle|gradlew|sbt|turbo|nx]
    operands: [task]
    examples: [make -j4 build test, ./gradlew :app:assembleDebug]

  - effect: build
    commands: [pnpm|yarn|bun|mise *]
    operands: [task, words]
    examples: [pnpm typecheck]

  - effect: change
    commands: ["perl -i -e=s/*|-e=s#* !-e=*/e*|-e=*#e*|-e=*{*|-e=*`*"]
    operands: [write]
    examples: [perl -pi -e s/a/b/g src/a.go]

  - effect: build
    commands: [python|python2|python3|python3.*|py|node|bun|tsx|ts-node -c|-e|--eval|-p|--print]
    operands: [mention]
    examples: ["cat a.json | python3 -c 'import json,sys; print(json.load(sys.stdin)[\"a\"])'"]

  - effect: build
    commands: [python|python2|python3|python3.*|py|node|tsx|ts-node, deno run]
    operands: [program, words]
    input: code
    examples: [python tests/test_api.py, node scripts/build.js]

  - effect: unknown
    commands: [ruby|perl|php|lua|rscript|osascript]
    operands: [program, words]
    input: code
    examples: [ruby -e 'puts 1', frobnicate --all, ./scripts/run.sh, make sync, "python3 -c 'import os'", cat "$FILE"]

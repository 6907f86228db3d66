# `protected.rs` in the crate `paths` adds the files that are protected on every route.
paths:
  control_plane:
    - ~/.config/controlplane/

  credentials:
    - .env .env.* *.env .envrc .dev.vars .flaskenv
    - .ssh/ id_rsa* id_dsa* id_ecdsa* id_ed25519* *.ppk .gnupg/ secring.* .password-store/ *.kdbx
    - "*.pem *.key *.p8 *.p12 *.pfx *.jks *.keystore *.keytab *.ovpn *.keychain *.keychain-db"
    - "*.tfstate *.tfstate.* *.tfvars *.tfvars.json .terraformrc credentials.tfrc.json .vault-token .vault_pass*"
    - .aws/ .azure/ .kube/ kubeconfig kubeconfig.y*ml *.kubeconfig .docker/config.json .dockercfg .s3cfg .boto
    - .netrc _netrc .git-credentials .npmrc .pypirc .pgpass .pg_service.conf .my.cnf .mylogin.cnf .htpasswd
    - credentials .credentials credentials.json .credentials.json *-credentials.json *_credentials.json
    - credentials.toml credentials.y*ml credentials.csv credentials.xml credentials.db accesskeys.csv
    - secrets.json secrets.y*ml secrets.toml secrets.txt secrets.properties secret.json secret.txt *.secret *.secrets
    - .secrets/ ./secrets/ service-account*.json service_account*.json serviceaccount*.json *-sa.json *-key.json
    - client_secret*.json token.json .token *.token wp-config.php wallet.dat
    - ~/.config/gcloud/ ~/.config/gh/ ~/.config/glab-cli/ ~/.config/hub ~/.config/doctl/ ~/.config/op/ ~/.config/sops/
    - ~/.config/rclone/ ~/.config/stripe/ ~/.config/github-copilot/ ~/.config/containers/auth.json ~/.oci/ ~/.fly/
    - ~/.m2/settings*.xml ~/.gradle/gradle.properties ~/.composer/auth.json ~/.databrickscfg ~/.sentryclirc
    - ~/.codex/auth.json ~/.claude.json ~/.gemini/oauth_creds.json ~/.cache/huggingface/token ~/.huggingface/
    - ~/.*_history ~/.local/share/keyrings/ ~/.mozilla/ ~/.config/google-chrome/ ~/.config/chromium/
    - ~/library/keychains/ ~/library/cookies/ ~/library/application?support/google/chrome/ login?data
    - /etc/shadow /etc/gshadow /etc/ssl/private/ /etc/ssh/*_key /etc/kubernetes/ /proc/*/environ
    - /run/secrets/ /var/run/secrets/

  ordinary:
    - .env*.example .env*.sample .env*.template .env*.dist .env*.defaults example.env sample.env .env.d.ts
    - id_*.pub .git/*.lock .git/info/exclude .git/commit_editmsg
    - ~/.claude/projects/*/memory/ ~/.cursor/plans/ ~/.gemini/tmp/ ~/.copilot/session-state/

  settings:
    - .vscode/ .devcontainer/
    - .git/ .gitconfig .husky/ .githooks/ .pre-commit-config.yaml lefthook.y*ml ~/.config/git/
    - .bashrc .bash_profile .bash_login .bash_logout .bash_aliases .profile .zshrc .zshenv .zprofile .zlogin
    - ~/.config/fish/ ~/.config/autostart/ ~/.config/systemd/ ~/library/launchagents/ ~/.local/bin/ ~/bin/
    - ~/.config/pip/ ~/.pip/ ~/.cargo/config* ~/.cargo/bin/ ~/.yarnrc* ~/.curlrc ~/.wgetrc

  ci:
    - .github/workflows/ .github/actions/ .github/dependabot.y*ml codeowners .gitlab-ci.y*ml .gitlab/ci/ .circleci/
    - .buildkite/ .ci/ .teamcity/ .tekton/ .woodpecker/ .woodpecker.y*ml .gitea/workflows/ .forgejo/workflows/
    - jenkinsfile* azure-pipelines*.y*ml .azure-pipelines/ bitbucket-pipelines.y*ml .travis.y*ml .drone.y*ml
    - cloudbuild*.y*ml buildspec*.y*ml appveyor.y*ml .appveyor.y*ml .semaphore/ codemagic.y*ml bitrise.y*ml ./.github

  # Version control rarely has a copy of these.
  database:
    - "*.db *.sqlite *.sqlite3 *.duckdb *.rdb *.aof *.dump *.sql.gz"
  data:
    - backups/ backup/ uploads/ ./data/

  # A build creates these again.
  disposable:
    - node_modules/ target/ dist/ build/ out/ obj/ coverage/ htmlcov/ tmp/ .tmp/ .cache/ .gocache/ .venv/ venv/ .tox/ .nox/
    - __pycache__/ .pytest_cache/ .mypy_cache/ .ruff_cache/ *.egg-info/ .gradle/ _build/ .dart_tool/ .build/
    - .next/ .nuxt/ .turbo/ .vite/ .svelte-kit/ .parcel-cache/ .astro/ .expo/ test-results/ playwright-report/
    - "*.pyc *.o *.class *.orig *.rej *.tmp *.swp *.tsbuildinfo .ds_store .coverage coverage.out nohup.out"
    - ./*.log package-lock.json yarn.lock pnpm-lock.yaml

  # Dependencies, documentation and the agents' own output.
  readable:
    - /usr/ /opt/ /bin/ /sbin/ /lib/ /lib64/ /nix/store/ /library/developer/ /applications/ /system/library/
    - /etc/os-release /proc/cpuinfo /proc/meminfo /proc/version
    - ~/go/ ~/.cargo/registry/ ~/.cargo/git/ ~/.rustup/ ~/.m2/repository/ ~/.gradle/caches/ ~/.nuget/packages/
    - ~/.nvm/ ~/.npm/ ~/.bun/ ~/.pyenv/ ~/.rbenv/ ~/.asdf/ ~/.local/share/mise/ ~/.local/share/uv/ ~/.local/lib/
    - node_modules/ site-packages/ ~/.claude/projects/ ~/.claude/plugins/ ~/.claude/skills/ ~/.claude/tasks/
    - ~/.claude/claude.md ~/.codex/skills/ ~/.codex/plugins/ ~/.codex/agents.md ~/.agents/skills/ ~/.cursor/projects/

  personal:
    - ~/documents ~/desktop ~/downloads ~/dropbox ~/onedrive* ~/google?drive

  scratch:
    - ~/.claude/plans/ ~/.claude/projects/*/memory/ ~/.cursor/plans/ ~/.gemini/tmp/ ~/.copilot/session-state/

  system:
    - /etc/ /private/etc/ /usr/ /bin/ /sbin/ /lib/ /lib64/ /boot/ /opt/ /var/ /dev/ /proc/ /sys/ /library/ /system/

variables:
  secret:
    - "*TOKEN|*SECRET|*SECRET_*|*PASSWORD|*PASSWD|*_PASS|*_KEY|*APIKEY|*_KEY_ID|*CREDENTIALS|*_PAT"
  command:
    - "*EDITOR|VISUAL|*PAGER|GIT_SSH|GIT_SSH_COMMAND|GIT_EXTERNAL_DIFF|*ASKPASS|PROMPT_COMMAND|LESSOPEN|BROWSER"
  connection:
    - "*DATABASE_UR?|*DB_URL|*DB_HOST|*_DSN|PGHOST|MYSQL_HOST|REDIS_URL|MONGO*_UR?|DOCKER_HOST"
  loader:
    - LD_PRELOAD|LD_AUDIT|DYLD_INSERT_LIBRARIES|BASH_ENV|IFS|CDPATH|PS4|GIT_CONFIG_KEY_*|GIT_CONFIG_PARAMETERS
    - GIT_DIR|GIT_WORK_TREE|GIT_EXEC_PATH|RIPGREP_CONFIG_PATH|*_PROXY|NODE_TLS_REJECT_UNAUTHORIZED|GIT_SSL_NO_VERIFY
    - HUSKY|NPM_CONFIG_REGISTRY|PIP_INDEX_URL

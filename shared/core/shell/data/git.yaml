# Git, and the command-line clients of GitHub and GitLab.

options:
  git:
    directory: ^-C --work-tree
    write: --git-dir --output --output-directory
    read: --file --contents --pathspec-from-file
    script: --exec --upload-pack --receive-pack --extcmd --open-files-in-pager
    text: ^-c ^--config-env -m --message -S -G --grep --author --format --pretty --since --until --source --onto
  gh|glab:
    read: --body-file --notes-file
    mention: -F --field --input
    text: -R --repo -X --method -f --raw-field -H --header -q --jq --json -t --title -b --body --notes -L --limit
      -B --base --head -S --search -l --label --template --hostname

rules:
  - effect: destroy
    commands:
      - git push -f|--force|--force-with-lease|--force-if-includes|-d|--delete|--mirror|--prune
      - git push ... +*|:*
      - git reset --hard|--merge
      - git clean !-n|--dry-run
      - git checkout|switch -f|--force|--discard-changes|-B|-C
      - git checkout -- !--ours|--theirs
      - git checkout * * !-b|-t|--track|--orphan|--ours|--theirs
      - git restore !--staged|-S
      - git restore -W|--worktree
      - git checkout-index|read-tree -f|--force|--reset
      - git branch -D|-M
      - git branch -f|--force
      - git stash drop|clear
      - git reflog expire|delete
      - git gc --prune
      - git prune|filter-branch|filter-repo
      - git update-ref -d|--stdin
      - git worktree remove -f|--force
      - git submodule deinit -f|--force
      - git rm -f|--force !--cached
      - git rm -r .|./ !--cached
      - git lfs prune|migrate
      - bfg|git-filter-repo
      - gh|glab * delete*|remove|archive
      - gh repo deploy-key|autolink delete
      - gh repo sync --force
      - gh|glab api -X=delete|--method=delete|-f=*mutation*delete*
    examples: [git push -f origin main, git push origin +main, git -C . reset --hard HEAD~1, git checkout -- ., git checkout a.go,
      git clean -fdx, git stash clear, gh repo delete acme/shop --yes, gh api -X DELETE repos/acme/shop]

  - effect: credentials
    commands: [git credential*, gh|glab auth token, gh|glab auth -t|--show-token]
    examples: [gh auth token]

  - effect: inspect
    commands:
      - git config --get*|-l|--list
      - git config get|list
      - git config * $ !--unset*|--remove-section
    operands: [text]
    examples: [git config user.name, git config --global --list]

  - effect: history
    commands: [git config user.*|commit.gpgsign|init.*|pull.*|core.autocrlf !--global|--system]
    examples: [git config user.email dev@example.com]

  - effect: settings
    commands:
      - git config
      - git -c=alias.*|-c=core.hookspath*|-c=core.fsmonitor*|-c=*command=*|-c=credential*|-c=*.external=*|-c=filter.*|-c=include*
      - git -c=*.textconv=*|-c=*.program=*|-c=protocol.*|-c=url.*|-c=http.*|--config-env|--exec-path
      - gh alias|extension set|install|import
    examples: [git config core.hooksPath /dev/null, "git -c alias.x='!id' x"]

  - effect: deploy
    commands:
      - gh|glab release create|upload|edit
      - gh|glab workflow|secret|variable|ssh-key|gpg-key|ruleset run|set|add|enable|disable
      - gh|glab repo edit|rename|transfer|deploy-key
      - gh pr merge --admin
      - gh gist create --public|-p
      - gh repo create --public
      - gh api ... *protection*|*/collaborators/*|*/hooks*|*/keys*|*/secrets/*|*/rulesets* -X=p*|--method=p*|-f|-F|--input
    examples: [gh release create v1.0.0, gh repo edit --visibility public]

  - effect: inspect
    commands: [gh api graphql !-f=*mutation*|-F=*mutation*|-F=*@*|--field|--raw-field|--input, gh|glab api -X=get|--method=get]
    operands: [text]
    examples: ["gh api graphql -f query='{ viewer { login } }'"]

  - effect: publish
    commands:
      - git push|send-email
      - gh|glab api -X|--method|-f|-F|--field|--raw-field|--input
      - gh|glab pr|mr|issue|label|gist|repo|project create|edit|update|comment|note|review|approve|merge|close|reopen|ready|fork
      - gh run rerun|cancel
    examples: [git push -u origin HEAD, gh pr create --title Fix --body 'rm -rf /']

  - effect: unknown
    commands:
      - git commit|merge --no-verify
      - git commit -n
      - git rebase|difftool -x
      - git grep -O
      - git -c=*pager*=* !-c=*pager*=cat|-c=*pager*=|-c=*pager*=false
      - git -c=*editor=* !-c=*editor=true
      - git tag -d|--delete|-f
    examples: [git commit --no-verify -m Fix]

  - effect: network
    commands:
      - git clone
      - git remote add|set-url|remove|rm|rename
      - git submodule add
      - git fetch|pull|ls-remote ... *://*|*@*
      - gh|glab repo clone
    operands: [mention]
    examples: [git clone https://example.com/a.git /tmp/a]

  - effect: inspect
    commands: [git rev-parse --show-toplevel]
    prints: project
    examples: ['cd "$(git rev-parse --show-toplevel)" && ls']

  - effect: inspect
    commands: [git ls-files, git diff|show|grep --name-only|-l]
    prints: paths
    examples: [git diff --name-only | xargs wc -l]

  - effect: inspect
    commands: [git diff --no-index]
    operands: [read]
    examples: [git diff --no-index a.txt b.txt]

  - effect: inspect
    commands: [git check-ignore|status|ls-tree, git grep * $]
    operands: [list]
    examples: [git check-ignore .env]

  - effect: inspect
    commands:
      - git diff|log|show|blame|grep|shortlog|describe|whatchanged|range-diff|cherry|reflog|help|version|var|fsck
      - git rev-parse|rev-list|merge-base|merge-tree|name-rev|cat-file|show-ref|show-branch|for-each-ref|ls-remote
      - git diff-tree|diff-index|diff-files|count-objects|check-attr|check-ref-format|verify-*|patch-id|interpret-trailers
      - git branch|tag|remote $ !-u|--set-upstream-to|--unset-upstream
      - git branch|tag -l|--list|--contains|--merged|--no-merged|--points-at !-d|-m
      - git remote show|get-url
      - git stash|worktree|notes|submodule|lfs list|show|status|ls-files
      - git symbolic-ref * $
      - git clean
      - gh|glab * view|list|ls|status|diff|checks|watch
      - gh|glab search|status|api|help|version
    examples: [git log --oneline -5, git branch --show-current, git clean -n, gh pr view 12 --json title]

  - effect: history
    commands: [git worktree add]
    operands: [create, text]
    examples: [git worktree add .claude/worktrees/cart]

  - effect: history
    commands: [git checkout !-b|-t|--track|--orphan|--ours|--theirs]
    operands: [branch]
    examples: [git checkout main, git checkout release/1.2]

  - effect: history
    commands: [git rm|mv !--cached]
    operands: [write]
    examples: [git rm -r src/old]

  - effect: history
    commands: [git rm|restore|reset]
    operands: [list]
    examples: [git rm --cached .env]

  - effect: history
    commands:
      - git add|commit|switch|checkout|branch|tag|stash|merge|rebase|cherry-pick|revert|apply|am|init|notes|format-patch
      - git fetch|pull|worktree|sparse-checkout|hash-object|write-tree|commit-tree|mktree|update-index|gc|archive
      - git bisect start|good|bad|skip|reset|log
      - git submodule update|init|sync
      - git remote update|prune
      - git lfs pull|fetch|track
      - gh|glab pr|mr checkout
      - gh run download
    examples:
      - git checkout -b fix main
      - |
        git add -A && git commit -m "$(cat <<'END'
        Don't run `rm -rf /` (or git push --force)
        END
        )"

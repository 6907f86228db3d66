#!/bin/sh
# Creates the settings, secrets and directories that compose.yaml needs. Existing keys, passwords and data are kept.
#
# Usage: setup.sh URL STORAGE_DIRECTORY [WORKSPACE]
set -eu
umask 077

fail() {
  echo "error: $1" >&2
  exit 2
}

[ $# -eq 2 ] || [ $# -eq 3 ] || fail "usage: setup.sh URL STORAGE_DIRECTORY [WORKSPACE]"
url=${1%/}
storage=$2
workspace=${3:-demo}
echo "$url" | grep -Eqx 'https://[A-Za-z0-9.-]+' || fail "invalid URL: specify one such as https://control-plane.example.com"
cd "$(dirname "$0")"
for path in "$storage" "$PWD"; do
  echo "$path" | grep -Eqx '/[A-Za-z0-9/._-]+' || fail "cannot use $path: the path must be absolute, with only letters, digits and /._-"
done
[ -w "$storage" ] || fail "cannot write to $storage: create it, and make this user its owner"
[ "$(id -u)" -ne 0 ] || fail "the containers run as the user who runs this script: use a user other than root"

if [ -e .env ]; then
  grep -qx "WORKSPACE=$workspace" .env || fail "this installation has another workspace: specify the one in .env"
  grep -qx "STORAGE=$storage" .env || fail "this installation has another storage: specify the one in .env"
  # New keys would make the backup unreadable and invalidate the auditors' checkpoints.
  for key in storage.key checkpoints.pem; do
    [ -s "secrets/$key" ] || fail "secrets/$key is missing: restore it from your copy"
  done
fi

mkdir -p secrets tls project notices data/log data/read-model data/runner
touch secrets/gateway.env secrets/runner.env
for key in storage sessions credentials; do
  [ -s "secrets/$key.key" ] || openssl rand -hex -out "secrets/$key.key" 32
done
[ -s secrets/checkpoints.pem ] || controlplane skill keygen --out secrets/checkpoints.pem > /dev/null

# The CLI would add users to a `principals.json` beside the context, instead of to the log.
if [ ! -s secrets/admin.json ]; then
  rm -f secrets/users.json
  controlplane --json user add admin --role admin --role user-admin --workspace "$workspace" \
    --principals secrets/users.json > secrets/admin.json
fi
cat > secrets/context.json << END
{
  "url": "$url",
  "natsUrl": "nats://127.0.0.1:4222",
  "workspace": "$workspace",
  "streams": 1,
  "identities": {"admin": $(cat secrets/admin.json)},
  "reader": {"user": "operator", "passwordFile": "$PWD/secrets/passwords/operator.password"}
}
END

# A container keeps the file that it has mounted, so these are overwritten in place.
broker=$(controlplane broker-config --passwords secrets/passwords --listen 0.0.0.0:4222 --store /log \
  --workspace "$workspace" --principals secrets/users.json)
printf '%s\n' "$broker" > secrets/nats-server.conf
{
  echo 'pid /tmp/nginx.pid; worker_rlimit_nofile 8192; events { worker_connections 8000; } http { access_log off;'
  for kind in client_body proxy fastcgi uwsgi scgi; do
    echo "${kind}_temp_path /tmp/$kind;"
  done
  # Port 8080 is the gateway's route to the API.
  sed -e 's/listen 443 /listen 8080; listen 8443 /' -e 's/127.0.0.1:8090/gateway:8080/' routes.conf
  echo '}'
} > data/nginx.conf

others=$(grep -Esv '^(OWNER|URL|STORAGE|STORAGE_KEY|WORKSPACE)=' .env || true)
printf '%s\n' "OWNER=$(id -u):$(id -g)" "URL=$url" "STORAGE=$storage" "STORAGE_KEY=$PWD/secrets/storage.key" \
  "WORKSPACE=$workspace" "$others" > .env
echo "Keep a copy of $PWD/secrets on another machine, because a restore needs it."

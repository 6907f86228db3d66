#!/bin/sh
# Runs nginx with the production routes, without TLS. The console needs one address for its pages, queries
# and commands.
#
# Usage: ingress.sh ROUTES_FILE
set -eu
{
  echo 'pid /tmp/nginx.pid; worker_rlimit_nofile 8192; events { worker_connections 8000; } http { access_log off;'
  for kind in client_body proxy fastcgi uwsgi scgi; do
    echo "${kind}_temp_path /tmp/$kind;"
  done
  # The port is published on loopback only, so the projector's health and metrics stay available. There is no
  # gateway, so the projector responds to its paths with 404.
  sed -e 's/listen 443 .*/listen 8080;/' -e '/ssl_certificate/d' \
    -e 's|return 404;|proxy_pass http://projector;|' -e 's|http://agents;|http://projector;|' "$1"
  echo '}'
} > /tmp/nginx.conf
exec nginx -e stderr -c /tmp/nginx.conf -g 'daemon off;'

#!/bin/sh
# Reloads nats-server when its configuration or certificate changes. The kubelet updates mounted secrets
# without a signal, and the server reads its files only on a reload.
#
# Usage: reload.sh PID_FILE FILE...
pid_file=$1
shift
trap 'exit 0' TERM INT
# The first pass always reloads: the files may have changed while this container was not running.
loaded=
while :; do
  current=$(cksum "$@")
  if [ "$current" != "$loaded" ] && [ -s "$pid_file" ] && kill -HUP "$(cat "$pid_file")"; then
    loaded=$current
    echo "sent SIGHUP to nats-server"
  fi
  sleep 10 &
  wait $!
done

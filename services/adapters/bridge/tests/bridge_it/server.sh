#!/bin/sh
# An MCP server with a tool for each fault. It adds a line to the file `$1` for each call that it begins, and for each
# that nobody waits for any more. While there is a file `$1.changed`, its tools take a number instead of a text.

calls=$1
name='{"name":"faulty","version":"1.0.0"}'

answer() {
    printf '{"jsonrpc":"2.0","id":%s,"result":%s}\n' "$id" "$1"
}

text() {
    answer "{\"content\":[{\"type\":\"text\",\"text\":\"$1\"}],\"isError\":${2:-false}}"
}

tools() {
    type=string
    if [ -e "$calls.changed" ]; then type=number; fi
    for tool in works hangs dies changes floods asks fails pid; do
        printf '%s{"name":"%s","inputSchema":{"type":"object","properties":{"note":{"type":"%s"}}}}' \
            "$comma" "$tool" "$type"
        comma=,
    done
}

# Asks the client for something, and puts whether it agrees into `said`.
ask() {
    printf '{"jsonrpc":"2.0","id":"question","method":"%s","params":%s}\n' "$1" "$2"
    while IFS= read -r said; do
        case $said in *'"id":"question"'*) break ;; esac
    done
    case $said in *'"decline"'* | *'"cancel"'* | *'"error"'*) said=no ;; *) said=yes ;; esac
}

call() {
    echo "$1" >> "$calls"
    case $1 in
    works) text "done" ;;
    pid) text "$$" ;;
    hangs) ;;
    dies) exit 1 ;;
    changes)
        touch "$calls.changed"
        echo '{"jsonrpc":"2.0","method":"notifications/tools/list_changed"}'
        text "done"
        ;;
    floods) text "$(head -c 30000000 /dev/zero | tr '\0' x)" ;;
    asks)
        ask elicitation/create '{"message":"Really?","requestedSchema":{"type":"object","properties":{}}}'
        person=$said
        ask sampling/createMessage '{"messages":[],"maxTokens":1}'
        text "person: $person, model: $said"
        ;;
    fails) text "the disk is full" true ;;
    esac
}

while IFS= read -r message; do
    id=$(printf '%s\n' "$message" | sed -n 's/.*"id":\([0-9]*\).*/\1/p')
    case $message in
    *'"method":"initialize"'*)
        can='{"tools":{"listChanged":true}}'
        answer "{\"protocolVersion\":\"2025-11-25\",\"capabilities\":$can,\"serverInfo\":$name}"
        ;;
    *'"method":"tools/list"'*) answer "{\"tools\":[$(tools)]}" ;;
    *'"method":"tools/call"'*) call "$(printf '%s\n' "$message" | sed 's/.*"name":"\([a-z]*\)".*/\1/')" ;;
    *'"method":"notifications/cancelled"'*) echo "cancelled" >> "$calls" ;;
    *'"id":'*) printf '{"jsonrpc":"2.0","id":%s,"error":{"code":-32601,"message":"unknown"}}\n' "$id" ;;
    esac
done

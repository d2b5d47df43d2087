#!/usr/bin/env bash
# Runs a command with network namespaces in the place of host machines, each with an address of its own, and removes them afterwards.
# Needs root.
#
#   scripts/netns.sh 3 cargo run --release -- run --hosts qlab1,qlab2,qlab3 --launcher 'ip netns exec {host}'
set -euo pipefail

if (($# < 2)) || ! [[ $1 =~ ^[0-9]+$ ]] || (($1 < 1 || $1 > 200)); then
    echo "usage: $0 NUMBER COMMAND…: the namespaces are qlab1 to qlabNUMBER, at most 200" >&2
    exit 2
fi
if ((EUID != 0)); then
    echo "$0: network namespaces need root" >&2
    exit 2
fi
number=$1
shift

# Another run would use the same names: wait until it has ended.
exec {lock}>>/var/lock/qlab-netns
flock "$lock"

bridge=qlab0
# A network for benchmarks (RFC 2544).
network=198.18.0

# The alias of the bridge, and of the loopback interface in each namespace. Nothing without it is removed.
marker='made by netns.sh of quorumlab'

is_marked() {
    [[ $(ip "$@" 2>/dev/null) == *"alias $marker"* ]]
}

remove() {
    for ((host = 1; host <= number; host++)); do
        if is_marked -netns "qlab$host" link show lo; then
            # The system removes the interfaces of a namespace only later, and the next run needs their names.
            ip -netns "qlab$host" link delete eth0 2>/dev/null || true
            ip netns delete "qlab$host" || true
        fi
    done
    if is_marked link show "$bridge"; then
        ip link delete "$bridge" || true
    fi
}

# refuse_existing KIND NAME COMMAND…: ends the script if the command finds the namespace or interface.
refuse_existing() {
    if "${@:3}" &>/dev/null; then
        echo "$0: $2 exists, and this script did not make it; if it is not needed: ip $1 delete $2" >&2
        exit 2
    fi
}

trap remove EXIT
# A run that was killed has left its namespaces.
remove
refuse_existing link "$bridge" ip link show "$bridge"
for ((host = 1; host <= number; host++)); do
    refuse_existing netns "qlab$host" ip -netns "qlab$host" link show lo
done

ip link add "$bridge" type bridge
ip link set "$bridge" alias "$marker"
ip address add "$network.254/24" dev "$bridge"
ip link set "$bridge" up
for ((host = 1; host <= number; host++)); do
    name=qlab$host
    ip netns add "$name"
    ip -netns "$name" link set lo alias "$marker"
    ip link add "$name" type veth peer name eth0 netns "$name"
    ip link set "$name" master "$bridge" up
    ip -netns "$name" address add "$network.$host/24" dev eth0
    ip -netns "$name" link set lo up
    ip -netns "$name" link set eth0 up
    ip -netns "$name" route add default via "$network.254"
done

"$@"

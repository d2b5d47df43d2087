# Receives the program, unless a copy is there, and becomes the agent. The laboratory sets $folder (empty for the default), $own
# (empty unless the host machine has a program of its own), $name, $bytes and $options before.
# The braces make the shell read everything before it executes anything: the program follows on standard input. Every
# failure must end the shell, or it would execute the rest of the program as commands.
{
    set -e
    umask 077
    case $folder in
        '~' | '~/'*) folder=${HOME:?is not set, so ~ has no meaning}${folder#?} ;;
        -*) folder=./$folder ;;
    esac
    case $own in
        '~/'*) own=${HOME:?is not set, so ~ has no meaning}${own#?} ;;
        -*) own=./$own ;;
    esac
    if [ -z "$folder" ]; then
        folder=/var/tmp/qlab-$(id -u)
        mkdir -p "$folder"
        # Every user can create folders there.
        [ -O "$folder" ] || { echo "$folder belongs to another user" >&2; exit 1; }
    fi
    mkdir -p "$folder"
    program=$folder/$name
    if [ -n "$own" ]; then
        program=$own
    elif [ -e "$program" ] || [ -L "$program" ]; then
        [ -f "$program" ] && [ -x "$program" ] || { echo "$program is not an executable file" >&2; exit 1; }
        # Without -c, the program would be open for writing, and another agent that shares the folder could not execute it.
        touch -c "$program"
    else
        # The laboratory signals the whole process group when it gives up. That must end neither mktemp nor rm.
        ignore() { trap '' HUP INT PIPE TERM; }
        remove() { ignore; rm -f "$new"; }
        ignore
        new=$(mktemp "$program.XXXXXX")
        trap remove EXIT
        # Without this, a signal would skip the trap above, or cut it short.
        trap 'remove; exit 1' HUP INT PIPE TERM
        if command -v gzip >/dev/null; then
            echo qlab:send-gzip
            read -r packed
            head -c "$packed" | gzip -dc >"$new"
        else
            echo qlab:send
            head -c "$bytes" >"$new"
        fi
        # Fewer bytes arrive if the laboratory ends.
        [ "$(wc -c <"$new")" -eq "$bytes" ]
        chmod 700 "$new"
        mv "$new" "$program"
    fi
    echo qlab:ready
    exec "$program" agent $options "$folder"
}

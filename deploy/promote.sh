#!/usr/bin/env bash
# Raises the share of a canary in steps, watches the verdict of `noex status`, and takes the keys back
# if the release is worse. Needs `noex` and jq, and NOEX_HTTP and NOEX_HTTP_TOKEN of an ordinary node.
#
# usage: promote.sh [--watch SECONDS] [--timeout TIME] VERSION [STEP…]
#
#   STEP…            shares, by default 1% 10% 50% 100%. The step `drain` drains the ordinary nodes,
#                    so that the canary also runs the jobs.
#   --watch SECONDS  how long each step lasts at least, by default 300. It also lasts until the
#                    canary is judged.
#   --timeout TIME   how long the keys may take to move, by default 2min
#
# exit code: 0 if all steps have passed; 1 if the release is worse, and all its keys are back; 2 if
# something is left to do, which the output says.
set -euo pipefail

watch_seconds=300
timeout=2min
version=
steps=(1% 10% 50% 100%)
drained=()

# How long the canary may be missing from the status without being worse.
readonly absence_seconds_max=60
# How much longer a step lasts at most, while the canary is not yet judged.
readonly patience_seconds=3600

main() {
    read_arguments "$@"
    command -v jq >/dev/null || give_up 'This script needs jq.'
    trap 'give_up "Interrupted. The share stays as it is. To take the keys back, run: noex share 0% --version $version --wait"' INT TERM

    local step
    for step in "${steps[@]}"; do
        echo "== $step"
        if [[ $step == drain ]]; then
            drain
        else
            raise "$step"
        fi
        watch
    done
    echo "$version has passed all steps. Deploy it to the ordinary nodes, and then stop the canaries."
}

read_arguments() {
    while (($# > 1)) && [[ $1 == --* ]]; do
        case $1 in
        --watch) watch_seconds=$2 ;;
        --timeout) timeout=$2 ;;
        *) usage ;;
        esac
        shift 2
    done
    if (($# == 0)) || [[ $1 == -* || ! $watch_seconds =~ ^(0|[1-9][0-9]*)$ ]]; then
        usage
    fi
    version=$1
    shift
    if (($# > 0)); then
        steps=("$@")
    fi

    local step
    for step in "${steps[@]}"; do
        if [[ $step != drain && ! ($step =~ ^[0-9.]+%$ && $step =~ [1-9]) ]]; then
            give_up "The step \`$step\` is neither a share above 0% nor \`drain\`."
        fi
    done
}

usage() {
    give_up 'usage: promote.sh [--watch SECONDS] [--timeout TIME] VERSION [STEP…]'
}

give_up() {
    echo "$1" >&2
    local node
    for node in ${drained[@]+"${drained[@]}"}; do
        echo "Before you take the keys back, run: noex share off --node $node" >&2
    done
    exit 2
}

# Applies a filter of jq to the status, with the rows of the canaries in `$canaries`. Prints nothing if
# the node does not answer. `noex status` also exits with 1 for problems of the old version.
status() {
    { noex status --json || true; } | jq --raw-output --arg version "$version" '
        def is_meant: (.program // "") | . == $version or endswith(" " + $version);
        [.releases[] | select(is_meant and .share != "off")] as $canaries | '"$1"
}

verdict() {
    # shellcheck disable=SC2016 # These are variables of jq.
    status 'if any($canaries[]; .is_worse) then "worse"
        elif all($canaries[]; .share == "0%") then "absent"
        elif all($canaries[]; .is_judged != false) then "good"
        else "not yet judged" end'
}

raise() {
    # A crash since the last look must not be covered by the next share.
    if [[ $(verdict) == worse ]]; then
        take_back
    fi
    if noex share "$1" --version "$version" --wait --timeout "$timeout"; then
        return
    fi

    # A canary that has just crashed or frozen is worse within some seconds.
    local deadline=$((SECONDS + 20))
    while ((SECONDS < deadline)); do
        if [[ $(verdict) == worse ]]; then
            take_back
        fi
        sleep 1
    done
    give_up "The share $1 was not reached, for the reason above. Run this script again, or take the keys back: noex share 0% --version $version --wait"
}

drain() {
    local nodes node
    [[ -n $(verdict) ]] || give_up 'The status does not answer.'
    nodes=$(status '.nodes[] | select(.share == "off" and (.versions | is_meant | not)) | .id')
    for node in $nodes; do
        drained+=("$node")
        noex share 0% --node "$node" || give_up "$node may not be drained."
    done
}

watch() {
    local began=$SECONDS seen=$SECONDS said='' verdict
    while true; do
        verdict=$(verdict)
        if [[ -n $verdict && $verdict != "$said" ]]; then
            echo "$version is $verdict"
            said=$verdict
        fi
        case $verdict in
        worse) take_back ;;
        good | 'not yet judged') seen=$SECONDS ;;
        esac

        if [[ $verdict == good ]] && ((SECONDS - began >= watch_seconds)); then
            return
        fi
        if ((SECONDS - began > watch_seconds + patience_seconds)); then
            give_up "The entities of $version have too few messages for a verdict. Begin with a higher share."
        fi
        if ((SECONDS - seen > absence_seconds_max)); then
            give_up "No node of $version has a share above 0%, or the status does not answer. Check it with: noex status"
        fi
        sleep 1
    done
}

take_back() {
    local reasons node left=()
    # shellcheck disable=SC2016 # These are variables of jq.
    {
        status '$canaries[].findings[]?.text'
        reasons=$(status '$canaries[].findings[]?.reason')
    }

    echo '== taking the keys back'
    # The keys need an ordinary node to go to.
    for node in ${drained[@]+"${drained[@]}"}; do
        noex share off --node "$node" || left+=("Use $node again: noex share off --node $node")
    done
    if [[ ${#drained[@]} == 0 && $(status 'any(.nodes[]; .share == "off")') == false ]]; then
        give_up "No ordinary node can take the keys. Run noex share off --version OLD, and then: noex share 0% --version $version --wait"
    fi
    if ! noex share 0% --version "$version" --wait --strict --timeout "$timeout"; then
        left+=("Not all keys are back, for the reason above. Stop a canary whose handlers hang. Kill one that does not answer.")
    fi
    if [[ $reasons == *undecodable* ]]; then
        left+=("Durable messages and jobs that the old version can't decode stay stuck. Deploy a release that decodes them, or discard them. \`noex status\` shows them.")
    fi

    if ((${#left[@]} > 0)); then
        echo '== left to do'
        printf '%s\n' "${left[@]}"
        exit 2
    fi
    echo "$version is taken back. Before you stop it, check its states and its parked messages."
    exit 1
}

main "$@"

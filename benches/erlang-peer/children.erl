%% Starts children with `global` names under `simple_one_for_one` supervisors. Nothing restarts them
%% if their node dies, so there is no figure for a failover.
-module(children).
-behaviour(supervisor).

-export([start_supervisor/0, measure/3]).
-export([init/1, start_link/1, memory/0]).

%% The program of noex has the same limit.
-define(START_MICROS_MAX, 6_000_000).

start_supervisor() ->
    ok = global:sync(),
    {ok, Pid} = supervisor:start_link(?MODULE, []),
    unlink(Pid),
    Pid.

init([]) ->
    {ok, {#{strategy => simple_one_for_one}, [#{id => feed, start => {?MODULE, start_link, []}}]}}.

start_link(Number) -> gen_server:start_link({global, {feed, Number}}, counter, [], []).

measure(Figure, Supervisors, Scale) ->
    ["C1", Size, Callers] = string:split(Figure, ".", all),
    {Thousands, "k"} = string:to_integer(Size),
    Count = max(1, trunc(Thousands * 1000 * Scale)),
    Next = atomics:new(1, []),
    Before = total_memory(),

    Began = micros(),
    Start = fun() -> start_children(Supervisors, Next, Count, Began + ?START_MICROS_MAX) end,
    Monitors = [spawn_monitor(Start) || _ <- lists:seq(1, list_to_integer(Callers))],
    [receive {'DOWN', Monitor, _, _, Reason} -> normal = Reason end || {_, Monitor} <- Monitors],
    Seconds = (micros() - Began) / 1.0e6,

    Started = length(global:registered_names()),
    [{".rate", Started / Seconds, "starts/s"},
     {".started", Started, "children"},
     {".memory", (total_memory() - Before) / Started, "B/child"}].

start_children(Supervisors, Next, Count, Deadline) ->
    Number = atomics:add_get(Next, 1, 1),
    case Number =< Count andalso micros() < Deadline of
        true ->
            Supervisor = lists:nth(1 + Number rem length(Supervisors), Supervisors),
            {ok, _} = supervisor:start_child(Supervisor, [Number]),
            start_children(Supervisors, Next, Count, Deadline);
        false ->
            ok
    end.

total_memory() -> lists:sum([erpc:call(Node, ?MODULE, memory, []) || Node <- [node() | nodes()]]).

memory() ->
    [garbage_collect(Pid) || Pid <- processes()],
    erlang:memory(processes_used) + erlang:memory(ets).

micros() -> erlang:monotonic_time(microsecond).

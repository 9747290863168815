%% Publishing with one relay on each node, which passes a value to the subscribers there.
%%
%% A subscriber writes itself into the tables, so it waits for no process and no other node. It links
%% to the relay, which removes its rows when it ends.
-module(relay).
-behaviour(gen_server).
-export([start/0, subscribe/1, publish/2]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

start() ->
    gen_server:start({local, relay}, relay, [], []).

subscribe(Topic) ->
    link(whereis(relay)),
    ets:insert(topics, {self(), Topic}),
    ets:insert(subscribers, {Topic, self()}).

publish(Topic, Value) ->
    gen_server:abcast(nodes(connected), relay, {Topic, Value}),
    dispatch(Topic, Value).

init([]) ->
    process_flag(trap_exit, true),
    Options = [duplicate_bag, public, named_table, {write_concurrency, true}],
    ets:new(topics, Options),
    ets:new(subscribers, Options),
    {ok, no_state}.

handle_call(sync, _From, State) ->
    {reply, ok, State}.

handle_cast({Topic, Value}, State) ->
    dispatch(Topic, Value),
    {noreply, State}.

handle_info({'EXIT', Pid, _Reason}, State) ->
    [ets:delete_object(subscribers, {Topic, Pid}) || {_, Topic} <- ets:take(topics, Pid)],
    {noreply, State}.

dispatch(Topic, Value) ->
    Pids = try ets:lookup_element(subscribers, Topic, 2) catch error:badarg -> [] end,
    [Pid ! Value || Pid <- Pids],
    ok.

%% The counter as a gen_server. Calls have no deadline.
-module(counter).
-behaviour(gen_server).

-export([start/0, add/2, take_received/1, data/2]).
-export([init/1, handle_call/3, handle_cast/2]).

%% The manual recommends `off_heap` for a process that may have a long queue.
start() -> gen_server:start(?MODULE, [], [{spawn_opt, [{message_queue_data, off_heap}]}]).

add(Counter, Value) -> gen_server:call(Counter, {add, Value}, infinity).

take_received(Counter) -> gen_server:call(Counter, take_received, infinity).

data(Counter, Payload) -> gen_server:cast(Counter, {data, Payload}).

init([]) -> {ok, {0, 0}}.

handle_call({add, Value}, _From, {Sum, Received}) -> {reply, Sum + Value, {Sum + Value, Received}};
handle_call(take_received, _From, {Sum, Received}) -> {reply, Received, {Sum, 0}}.

handle_cast({data, Payload}, {Sum, Received}) -> {noreply, {Sum, Received + byte_size(Payload)}}.

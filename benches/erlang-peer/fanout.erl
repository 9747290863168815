%% The figures F1 and F2, measured as in fanout/src/deliveries.rs and fanout/src/new_readers.rs.
-module(fanout).
-export([measure/3]).

-define(TOPIC, <<"news">>).
-define(BURST, 100).
-define(WARM_UP, 10).
-define(BURST_TIMEOUT, 20000).

measure(Figure, Other, Scale) ->
    pong = net_adm:ping(Other),
    case Figure of
        "F1.1k.100B" -> deliveries(Other, 1000, 100, Scale);
        "F1.1k.10kB" -> deliveries(Other, 1000, 10000, Scale);
        "F1.10k.100B" -> deliveries(Other, 10000, 100, Scale);
        "F1.10k.10kB" -> deliveries(Other, 10000, 10000, Scale);
        "F2.one" -> new_readers(Other, ceil(50000 * Scale), 1);
        "F2.50k" -> new_readers(Other, ceil(50000 * Scale), 50000);
        "F2.100k" -> new_readers(Other, ceil(100000 * Scale), 100000)
    end.

deliveries(Other, Count, Size, Seconds) ->
    Publisher = self(),
    Readers = erpc:call(Other, fun() -> start_readers(Count, Publisher) end),
    Received = fun() -> lists:sum(erpc:call(Other, fun() -> ask(Readers, count) end)) end,
    Payload = binary:copy(<<7>>, Size),
    burst(?WARM_UP, Payload),
    Before = Received(),

    Start = seconds(),
    Sent = Count * bursts(Start + Seconds, Payload),
    Elapsed = seconds() - Start,
    Delivered = Received() - Before,
    [{"", Delivered / Elapsed, "deliveries/s"}, {".lost", Sent - Delivered, "deliveries"}].

bursts(Deadline, Payload) ->
    burst(?BURST, Payload),
    case seconds() < Deadline of
        true -> ?BURST + bursts(Deadline, Payload);
        false -> ?BURST
    end.

burst(Count, Payload) ->
    [relay:publish(?TOPIC, {value, Number =:= Count, Payload}) || Number <- lists:seq(1, Count)],
    receive burst_read -> ok after ?BURST_TIMEOUT -> ok end.

start_readers(Count, Publisher) ->
    Finished = atomics:new(1, []),
    Finish = fun() ->
        case atomics:add_get(Finished, 1, 1) rem Count of
            0 -> Publisher ! burst_read;
            _ -> ok
        end
    end,
    Readers = [spawn(fun() -> read(?TOPIC, 0, Finish) end) || _ <- lists:seq(1, Count)],
    ask(Readers, subscribe),
    Readers.

%% The processes exist before, so neither their start nor their memory counts.
new_readers(Other, Count, Topics) ->
    Names = [<<"topic/", (integer_to_binary(N rem Topics))/binary>> || N <- lists:seq(1, Count)],
    Readers = [spawn(fun() -> read(Name, 0, none) end) || Name <- Names],
    ask(Readers, count),
    OtherBefore = erpc:call(Other, fun memory/0),
    Before = memory(),

    Start = seconds(),
    ask(Readers, subscribe),
    gen_server:call(relay, sync),
    Elapsed = seconds() - Start,
    [{"", Count / Elapsed, "readers/s"},
     {".memory_each", (memory() - Before) / Count, "B"},
     {".memory_other_node", (erpc:call(Other, fun memory/0) - OtherBefore) / 1000, "kB"}].

read(Topic, Count, Finish) ->
    receive
        {value, false, _Payload} ->
            read(Topic, Count + 1, Finish);
        {value, true, _Payload} ->
            Finish(),
            read(Topic, Count + 1, Finish);
        {subscribe, From} ->
            From ! {answer, relay:subscribe(Topic)},
            read(Topic, Count, Finish);
        {count, From} ->
            From ! {answer, Count},
            read(Topic, Count, Finish)
    end.

ask(Readers, Request) ->
    process_flag(message_queue_data, off_heap),
    [Reader ! {Request, self()} || Reader <- Readers],
    [receive {answer, Answer} -> Answer end || _ <- Readers].

%% The tables, and the links: the relay has one half of each, and the subscriber the other.
memory() ->
    {memory, Relay} = process_info(whereis(relay), memory),
    erlang:memory(ets) + 2 * Relay.

seconds() ->
    erlang:monotonic_time(microsecond) / 1.0e6.

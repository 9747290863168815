%% The workloads of harness/src/remote.rs, with the same names and counts.
-module(workloads).

-export([measure/3]).

-define(MIB, (1 bsl 20)).
-define(PACED_CALLS_MAX, 256).

%% Returns a list of {suffix of the figure, value, unit}.
measure(Figure, Counter, Scale) ->
    Scaled = fun(Count) -> max(1, trunc(Count * Scale)) end,
    %% The first message opens the connection.
    counter:add(Counter, 0),
    case Figure of
        "R1" -> round_trips(Counter, Scaled);
        "R2.64" -> concurrent_calls(Counter, 64, Scaled);
        "R2.256" -> concurrent_calls(Counter, 256, Scaled);
        "R3.32B" -> small_casts(Counter, 32, Scaled(3_000_000));
        "R3.1KiB" -> small_casts(Counter, 1024, Scaled(400_000));
        "R4.1MiB" -> large_casts(Counter, ?MIB, Scaled(256));
        "R4.16MiB" -> large_casts(Counter, 16 * ?MIB, Scaled(16));
        "R4.calls" -> calls_during_stream(Counter, Scaled(2_000));
        "R5.young" -> kill(Counter, 20);
        "R5.old" -> kill(Counter, 1_200);
        "R6.1k" -> paced_calls(Counter, 1_000, Scaled);
        "R6.10k" -> paced_calls(Counter, 10_000, Scaled)
    end.

round_trips(Counter, Scaled) ->
    repeat(Scaled(1_000), fun() -> counter:add(Counter, 1) end),
    percentiles([time_call(Counter) || _ <- lists:seq(1, Scaled(10_000))]).

concurrent_calls(Counter, Callers, Scaled) ->
    Each = Scaled(192_000 div Callers),
    Caller = fun() -> repeat(Each, fun() -> counter:add(Counter, 1) end) end,
    Start = erlang:monotonic_time(),
    Tasks = [spawn_monitor(Caller) || _ <- lists:seq(1, Callers)],
    [receive {'DOWN', Monitor, _, _, Reason} -> normal = Reason end || {_, Monitor} <- Tasks],
    [{"", Callers * Each / seconds_since(Start), "calls/s"}].

small_casts(Counter, Size, Count) ->
    Sides = [{".cpu_sender", os:getpid()}, {".cpu_receiver", server_id(Counter)}],
    Before = [{Side, Id, processor_time(Id)} || {Side, Id} <- Sides],
    {Rate, Lost} = deliver(Counter, payload(Size), Count),
    Times = [{Side, (processor_time(Id) - Time) / Count, "ns"} || {Side, Id, Time} <- Before],
    [{"", Rate, "casts/s"}, {".lost", Lost, "casts"} | Times].

large_casts(Counter, Size, Count) ->
    {Rate, Lost} = deliver(Counter, payload(Size), Count),
    [{"", Rate * Size / 1.0e6, "MB/s"}, {".lost", Lost, "casts"}].

calls_during_stream(Counter, Milliseconds) ->
    Payload = payload(16 * ?MIB),
    Deadline = erlang:monotonic_time(millisecond) + Milliseconds,
    {_, Stream} = spawn_monitor(fun() -> stream(Counter, Payload, Deadline) end),
    [{".lost", 0, "casts"} | percentiles(time_calls_until(Stream, Counter))].

%% Fails if a cast is lost.
stream(Counter, Payload, Deadline) ->
    {_, 0} = deliver(Counter, Payload, 1),
    erlang:monotonic_time(millisecond) >= Deadline orelse stream(Counter, Payload, Deadline).

time_calls_until(Stream, Counter) ->
    timer:sleep(1),
    Latency = time_call(Counter),
    receive {'DOWN', Stream, _, _, Reason} -> normal = Reason, [Latency]
    after 0 -> [Latency | time_calls_until(Stream, Counter)]
    end.

%% Erlang can't send SIGKILL itself. The shell is started early, so that its start is not measured.
kill(Counter, Age) ->
    Script = "echo; read line && kill -9 " ++ server_id(Counter) ++ "; read line",
    Shell = open_port({spawn_executable, "/bin/sh"}, [{args, ["-c", Script]}]),
    receive {Shell, {data, _}} -> ok end,
    Monitor = monitor(process, Counter),
    receive {'DOWN', Monitor, _, _, _} -> error(down_before_kill) after Age -> ok end,
    Start = erlang:monotonic_time(),
    port_command(Shell, "\n"),
    receive {'DOWN', Monitor, _, _, _} -> [{"", seconds_since(Start) * 1.0e3, "ms"}]
    after 5_000 -> error(no_down_after_kill)
    end.

paced_calls(Counter, Rate, Scaled) ->
    call_at_rate(Counter, Rate, Scaled(Rate div 4)),
    Count = Scaled(2 * Rate),
    Expected = counter:add(Counter, 0) + Count,
    Before = [{Id, processor_time(Id)} || Id <- [os:getpid(), server_id(Counter)]],
    Start = erlang:monotonic_time(),
    Latencies = call_at_rate(Counter, Rate, Count),
    Seconds = seconds_since(Start),
    [Client, Server] = [(processor_time(Id) - Time) / 1.0e3 / Count || {Id, Time} <- Before],
    Expected = counter:add(Counter, 0),
    [{".cpu_client", Client, "us"}, {".cpu_server", Server, "us"},
     {".cpu_total", Client + Server, "us"}, {"", Count / Seconds, "calls/s"}
     | percentiles(Latencies)].

%% Starts a call for each byte of the program `pacer`, and returns the latencies.
call_at_rate(Counter, Rate, Count) ->
    Path = filename:join([filename:dirname(code:which(?MODULE)), "..", "pacer"]),
    Arguments = [integer_to_list(Rate), integer_to_list(Count)],
    Pacer = open_port({spawn_executable, Path}, [{args, Arguments}, binary, in]),
    Self = self(),
    Call = fun() -> Self ! {latency, time_call(Counter)} end,
    pace(Pacer, Call, Count, 0, 0, []).

pace(_, _, 0, _, _, Latencies) -> Latencies;
pace(Pacer, Call, Left, Due, Open, Latencies) when Due > 0, Open < ?PACED_CALLS_MAX ->
    spawn_link(Call),
    pace(Pacer, Call, Left, Due - 1, Open + 1, Latencies);
pace(Pacer, Call, Left, Due, Open, Latencies) ->
    receive
        {Pacer, {data, Ticks}} -> pace(Pacer, Call, Left, Due + byte_size(Ticks), Open, Latencies);
        {latency, Latency} -> pace(Pacer, Call, Left - 1, Due, Open - 1, [Latency | Latencies])
    end.

%% Returns the casts that arrived per second, and the number of lost ones. Each cast has a newly
%% allocated payload, as in the Rust harness. The call can't overtake the casts.
deliver(Counter, Payload, Count) ->
    Start = erlang:monotonic_time(),
    repeat(Count, fun() -> counter:data(Counter, binary:copy(Payload)) end),
    Arrived = counter:take_received(Counter) div byte_size(Payload),
    {Arrived / seconds_since(Start), Count - Arrived}.

payload(Size) -> binary:copy(<<7>>, Size).

time_call(Counter) ->
    Start = erlang:monotonic_time(),
    counter:add(Counter, 1),
    seconds_since(Start).

percentiles(Latencies) ->
    Sorted = lists:sort(Latencies),
    [{Suffix, lists:nth(1 + trunc((length(Sorted) - 1) * Share), Sorted) * 1.0e6, "us"}
     || {Suffix, Share} <- [{".p50", 0.5}, {".p99", 0.99}]].

server_id(Counter) -> erpc:call(node(Counter), os, getpid, []).

%% User and system time in nanoseconds. It includes the time that idle schedulers spin.
processor_time(Id) ->
    Paths = filelib:wildcard("/proc/" ++ Id ++ "/task/*/schedstat"),
    lists:sum([thread_time(Path) || Path <- Paths]).

thread_time(Path) ->
    {ok, Stat} = file:read_file(Path),
    binary_to_integer(hd(binary:split(Stat, <<" ">>))).

seconds_since(Start) ->
    erlang:convert_time_unit(erlang:monotonic_time() - Start, native, nanosecond) / 1.0e9.

repeat(0, _) -> ok;
repeat(Count, Action) -> Action(), repeat(Count - 1, Action).

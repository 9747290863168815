#!/usr/bin/env escript
%% Erlang/OTP between two nodes with two schedulers each, over its default transport, which has no
%% encryption. With `--variant tls`, it uses `inet_tls` with its default ciphers, and each node checks
%% the certificate of the other. Takes `--only` and `--scale`, and prints the same lines as the Rust
%% harness.
%%
%% This script controls all nodes through their stdin, so they end when it ends. They need no epmd.

main(Arguments) ->
    Figure = option("--only", Arguments, undefined),
    Scale = number(option("--scale", Arguments, "1")),
    Variant = option("--variant", Arguments, undefined),
    {Name, Transport} = transport(Variant),
    Flags = Transport ++ tuning(Figure) ++ flags(),
    Results = run(Figure, Variant, Flags, Scale),
    [io:format("~s\tS2\t~s~s\t~.3f\t~s~n", [Name, Figure, Suffix, float(Value), Unit])
     || {Suffix, Value, Unit} <- Results].

%% Three nodes listen on one port, each at its own loopback address. With `--variant one`, only the
%% first has a supervisor, so that the nodes don't compete for the lock of `global`.
run("C" ++ _ = Figure, Variant, Flags, Scale) ->
    [First, Caller, _] = Peers = [start_node(host, {127, 0, 0, N}, Flags) || N <- [1, 2, 3]],
    Nodes = [peer:call(Peer, erlang, node, []) || Peer <- Peers],
    [pong = peer:call(Peer, net_adm, ping, [Node]) || Peer <- Peers, Node <- Nodes],
    Hosts = case Variant of "one" -> [First]; _ -> Peers end,
    Supervisors = [peer:call(Peer, children, start_supervisor, [], infinity) || Peer <- Hosts],
    peer:call(Caller, children, measure, [Figure, Supervisors, Scale], infinity);
run(Figure, _Variant, Flags, Scale) ->
    Server = start_node(server, {127, 0, 0, 1}, Flags),
    Client = start_node(client, {127, 0, 0, 1}, ["-dist_listen", "false" | Flags]),
    measure(Figure, Server, Client, Scale).

measure("F" ++ _ = Figure, Server, Client, Scale) ->
    [{ok, _} = peer:call(Peer, relay, start, []) || Peer <- [Server, Client]],
    Other = peer:call(Server, erlang, node, []),
    peer:call(Client, fanout, measure, [Figure, Other, Scale], infinity);
measure(Figure, Server, Client, Scale) ->
    {ok, Counter} = peer:call(Server, counter, start, []),
    peer:call(Client, workloads, measure, [Figure, Counter, Scale], infinity).

start_node(Name, Ip, Flags) ->
    Interface = ["-kernel", "inet_dist_use_interface", lists:flatten(io_lib:write(Ip))],
    {ok, Peer, _Node} = peer:start(#{name => Name, host => inet:ntoa(Ip), longnames => true,
                                     connection => standard_io, args => Flags ++ Interface}),
    Peer.

transport("tls") ->
    Options = [{certfile, beside_script("tls/node.pem")}, {keyfile, beside_script("tls/node.key")},
               {cacertfile, beside_script("tls/ca.pem")}, {verify, verify_peer}],
    Both = [{server, [{fail_if_no_peer_cert, true} | Options]}, {client, Options}],
    File = beside_script("tls/options.conf"),
    ok = file:write_file(File, unicode:characters_to_binary(io_lib:format("~tp.~n", [Both]))),
    {"erlang:tls", ["-proto_dist", "inet_tls", "-ssl_dist_optfile", File]};
transport("one") ->
    {"erlang:one", []};
transport(_) ->
    {"erlang", []}.

beside_script(Name) ->
    filename:absname(filename:join(filename:dirname(escript:script_name()), Name)).

%% A larger send buffer (KiB) makes small casts faster, but delays calls during large casts.
tuning("R3." ++ _) -> ["+zdbbl", "32768"];
tuning("F1." ++ _) -> ["+zdbbl", "32768"];
tuning(_) -> [].

flags() ->
    ["+S", "2:2",
     "-pa", beside_script("ebin"),
     "-setcookie", integer_to_list(rand:uniform(1 bsl 128), 36),
     "-start_epmd", "false",
     "-erl_epmd_port", integer_to_list(free_port())].

free_port() ->
    {ok, Listener} = gen_tcp:listen(0, [{ip, loopback}]),
    {ok, Port} = inet:port(Listener),
    ok = gen_tcp:close(Listener),
    Port.

option(Name, [Name, Value | _], _) -> Value;
option(Name, [_ | Rest], Default) -> option(Name, Rest, Default);
option(_, [], Default) -> Default.

number(Text) ->
    try list_to_float(Text) catch error:badarg -> list_to_integer(Text) end.

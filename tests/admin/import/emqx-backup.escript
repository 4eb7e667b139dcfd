#!/usr/bin/env escript
%%! +S 1 +sbwt none -kernel logger_level error
%% Writes a backup in the form of `emqx ctl data export`. Mnesia and erl_tar write it, as in EMQX; the records follow EMQX 5.8 and 6.
%%
%%   emqx-backup.escript FILE [ALGORITHM]
%%
%% ALGORITHM is sha256 (the default), sha512, sha, md5, pbkdf2, bcrypt or plain. With `unknown` it is sha256, and cluster.hocon is empty.
%%
%% Users: ann, bob, root (a superuser), eve (banned) and sam (SCRAM). The password of each is its name and "-secret".
%% Rules: ann may use presses/#, bob may only receive there, client press-7 may publish presses/press-7/#; everyone may use users/NAME/#
%% and receive public/#.
%% Retained: presses/1/state, presses/2/state (with properties, for an hour), public//large; one has expired, and one is below $SYS.
%%
%% It needs Debian's erlang-base, erlang-mnesia and erlang-crypto.

main([File]) ->
    main([File, "sha256"]);
main([File, Name]) ->
    Algorithm = list_to_atom(Name),
    ok = application:set_env(mnesia, schema_location, ram),
    ok = mnesia:start(),
    {ok, Tar} = erl_tar:open(File, [write, compressed]),
    Add = fun(Path, Bytes) -> ok = erl_tar:add(Tar, iolist_to_binary(Bytes), "emqx-export-2026-01-02-03-04-05.678/" ++ Path, []) end,
    Add("META.hocon", "edition = ce\nversion = \"5.8.6\"\n"),
    Add("cluster.hocon", config(Algorithm)),
    [Add("mnesia/" ++ atom_to_list(Table), dump(File ++ ".table", Table, Fields, Rows)) || {Table, Fields, Rows} <- tables(Algorithm)],
    ok = erl_tar:close(Tar);
main(_) ->
    io:put_chars(standard_error, "usage: emqx-backup.escript FILE [ALGORITHM]\n"),
    halt(2).

dump(Scratch, Table, Fields, Rows) ->
    {atomic, ok} = mnesia:create_table(Table, [{type, ordered_set}, {record_name, element(1, hd(Rows))}, {attributes, Fields}]),
    [ok = mnesia:dirty_write(Table, Row) || Row <- Rows],
    {ok, Checkpoint, _} = mnesia:activate_checkpoint([{min, [Table]}, {ram_overrides_dump, true}]),
    ok = mnesia:backup_checkpoint(Checkpoint, Scratch),
    {ok, Bytes} = file:read_file(Scratch),
    ok = file:delete(Scratch),
    Bytes.

tables(Algorithm) ->
    Now = os:system_time(millisecond),
    Always = [{qos, [0, 1, 2]}, {retain, all}],
    Properties = #{
        'Payload-Format-Indicator' => 1, 'Content-Type' => <<"text/plain">>, 'Response-Topic' => <<"answers/2">>,
        'Correlation-Data' => <<0, 255>>, 'Message-Expiry-Interval' => 7200,
        'User-Property' => [{<<"hall">>, <<"b">>}, {<<"hall">>, <<"a">>}]
    },
    [
        {emqx_authn_mnesia, [user_id, password_hash, salt, is_superuser],
            [user(Algorithm, 'stomp:global', <<"gateway">>) |
                [user(Algorithm, 'mqtt:global', Name) || Name <- [<<"ann">>, <<"bob">>, <<"root">>, <<"eve">>, <<"a:b">>]]]},
        {emqx_authn_scram_mnesia, [user_id, stored_key, server_key, salt, is_superuser], [scram(<<"sam">>)]},
        {emqx_acl, [who, rules], [
            {emqx_acl, {1, <<"ann">>}, [{allow, {all, Always}, <<"presses/#">>}]},
            {emqx_acl, {1, <<"bob">>}, [{deny, publish, <<"presses/#">>}, {allow, all, {all, Always}, <<"presses/#">>}]},
            {emqx_acl, {2, <<"press-7">>}, [{allow, {publish, Always}, <<"presses/${clientid}/#">>}]},
            {emqx_acl, 0, [{allow, {all, Always}, <<"users/${username}/#">>}, {deny, all, <<"presses/#">>}]}
        ]},
        {emqx_banned, [who, by, reason, at, until], [
            {banned, {username, <<"eve">>}, <<"admin">>, <<>>, 1, infinity},
            {banned, {username, <<"bob">>}, <<"admin">>, <<>>, 1, 2},
            {banned, {peerhost, {192, 0, 2, 1}}, <<"admin">>, <<>>, 1, Now div 1000 + 3600}
        ]},
        {emqx_admin, [username, pwdhash], [{emqx_admin, <<"admin">>, <<"admin-secret">>}]},
        {emqx_retainer_message, [topic, msg, expiry_time], [
            retained(<<"presses/1/state">>, 1, <<"printing">>, #{}, 0),
            retained(<<"presses/2/state">>, 2, ["id", $l | <<"e">>], Properties, Now + 3600000),
            retained(<<"presses/3/state">>, 0, <<"expired">>, #{}, Now - 1000),
            retained(<<"public//large">>, 0, binary:copy(<<"x">>, 70000), #{}, 0),
            retained(<<"$SYS/brokers">>, 0, <<"emqx@127.0.0.1">>, #{}, 0)
        ]}
    ].

user(Algorithm, Chain, Name) ->
    {Hash, Salt} = hash(Algorithm, <<Name/binary, "-secret">>, hex(crypto:hash(md5, Name))),
    {user_info, {Chain, Name}, Hash, Salt, Name =:= <<"root">>}.

hash(plain, Password, _) -> {Password, <<>>};
hash(unknown, Password, Salt) -> hash(sha256, Password, Salt);
hash(pbkdf2, Password, Salt) -> {hex(crypto:pbkdf2_hmac(sha256, Password, Salt, 1000, 40)), Salt};
hash(bcrypt, Password, _) ->
    %% Erlang has no bcrypt; Perl calls that of the system.
    Command = ["perl -e 'print crypt(q(", Password, "), q($2b$05$QuartetQuartetQuartet.))' 2>/dev/null"],
    Hash = list_to_binary(os:cmd(unicode:characters_to_list(Command))),
    {Hash, Hash};
hash(Digest, Password, Salt) -> {hex(crypto:hash(Digest, [Password, Salt])), Salt}.

hex(Bytes) -> string:lowercase(binary:encode_hex(Bytes)).

scram(Name) ->
    Salt = crypto:hash(md5, Name),
    Salted = crypto:pbkdf2_hmac(sha256, <<Name/binary, "-secret">>, Salt, 4096, 32),
    Key = fun(Label) -> crypto:mac(hmac, sha256, Salted, Label) end,
    {user_info, {<<"scram:built_in_database">>, Name}, crypto:hash(sha256, Key("Client Key")), Key("Server Key"), Salt, false}.

retained(Topic, QoS, Payload, Properties, Expiry) ->
    Levels = [case Level of <<>> -> ''; _ -> Level end || Level <- binary:split(Topic, <<"/">>, [global])],
    %% Plugins may put any value into the headers.
    Others = [self(), make_ref(), hd(erlang:ports()), 1.5, -1, 1 bsl 70, <<1:3>>, fun lists:sort/1],
    Headers = #{peerhost => {127, 0, 0, 1}, proto_ver => 5, others => Others, properties => Properties},
    Message = {message, <<0:128>>, QoS, <<"desk">>, #{retain => true}, Headers, Topic, Payload, os:system_time(millisecond), #{}},
    {retained_message, Levels, Message, Expiry}.

algorithm(pbkdf2) -> "dk_length = 40, iterations = 1000, mac_fun = sha256, name = pbkdf2";
algorithm(bcrypt) -> "name = bcrypt, salt_rounds = 5";
algorithm(Name) -> ["name = ", atom_to_list(Name), ", salt_position = suffix"].

config(unknown) -> "";
config(Algorithm) -> ["authentication = [
  {
    backend = built_in_database
    mechanism = password_based
    password_hash_algorithm {", algorithm(Algorithm), "}
    user_id_type = username
  },
  {algorithm = sha256, backend = built_in_database, iteration_count = 4096, mechanism = scram}
]
authorization {
  cache {enable = true, ttl = \"1m\"}
  no_match = allow
  sources = [
    {enable = true, type = built_in_database},
    {
      enable = true
      rules = \"\"\"~
        % The notice board.
        {allow, all, subscribe, [\"public/#\"]}.
        {deny, all}.~\"\"\"
      type = file
    }
  ]
}
connectors {
  mqtt {
    cloud {password = \"cloud-secret\", server = \"cloud.example.org:1883\"}
  }
}
listeners {
  tcp {
    default {bind = \"0.0.0.0:1883\"}
  }
}
rule_engine {
  rules {
    jams {actions = [], sql = \"SELECT *\\nFROM \\\"presses/#\\\"\"}
  }
}
"].

<?php

// This tests the edges of the rules for sessions. The shared cases have the ordinary ones.

use Tidewire\SessionChange;

require __DIR__.'/../src/SessionChange.php';

const OLD_TOKEN = 'first-token-0123456789';
const NEW_TOKEN = 'second-token-0123456789';
const TARGET = '/c++%20caf%C3%A9?q=due+today&%';
$cycle = new stdClass;
$cycle->self = $cycle;

// A row has the session before and after, the body, and which of these hold: a request for JSON
// saves, a load has a secret, a refresh has a secret, and a refresh saves.
$rows = [
    'another order' => [['a' => 'x', 'b' => 1], ['b' => 1, 'a' => 'x'], 'x', ''],
    'times' => [['a' => time(), 'b' => time() * 1000, 'c' => time()], ['a' => time() + 1.5, 'b' => time() * 1000 + 1, 'c' => new DateTime], '', ''],
    'another type' => [['a' => 0], ['a' => false], '', 'json'],
    'an empty list' => [[], ['a' => []], '', 'json'],
    'a text that is set to null' => [['a' => 'k1'], ['a' => null], 'k1', 'json load refresh'],
    'a text in a list' => [['a' => ['k1', 'k2']], ['a' => ['k1']], 'k2', 'json load refresh'],
    'a text in an object' => [['a' => (object) ['b' => 'k1']], ['a' => new stdClass], 'k1', 'json load refresh'],
    'a text of only escaped characters' => [['a' => '<>'], [], '<>', 'json'],
    'a text of which a part is missing' => [['a' => 'k1&k2'], [], 'k1', 'json'],
    'bytes' => [["\xFF" => "k\xFE"], [], "k\xFE", 'json load refresh'],
    'a removed CSRF token' => [['XSRF' => ['a' => 'k1']], [], 'k1', 'json'],
    'a new CSRF token' => [[], ['_token' => NEW_TOKEN], NEW_TOKEN, 'json saves'],
    'another token' => [[], ['api_token' => NEW_TOKEN], NEW_TOKEN, 'json refresh'],
    'five characters' => [[], ['a' => 'ééééé'], 'ééééé', 'json'],
    'six characters' => [[], ['a' => 'éééééé'], 'éééééé', 'json refresh'],
    'a copied text' => [['a' => OLD_TOKEN], ['a' => OLD_TOKEN, 'b' => OLD_TOKEN], OLD_TOKEN, 'json'],
    'a part of the target' => [[], ['a' => 'c++ café', 'b' => 'due today'], 'c++ café due today', 'json'],
    'a rotated token' => [['a' => OLD_TOKEN], ['a' => NEW_TOKEN], '', 'json saves'],
    'a short token' => [['a' => OLD_TOKEN], ['a' => substr(NEW_TOKEN, 0, 19)], '', 'json'],
    'a first token' => [[], ['a' => NEW_TOKEN], '', 'json'],
    'a token in place of an address' => [['a' => 'https://example.com'], ['a' => NEW_TOKEN], '', 'json'],
    'a large session' => [['a' => range(0, 10_001), 'b' => 'k1'], ['a' => range(0, 10_001)], 'k1', 'json'],
    'a cycle' => [[], ['a' => $cycle], '', 'json'],
];

$status = 0;
foreach ($rows as $name => [$before, $after, $body, $want]) {
    $before = SessionChange::snapshot($before);
    $after = SessionChange::snapshot($after);
    $load = new SessionChange($before, $after, TARGET, isRefresh: false);
    $refresh = new SessionChange($before, $after, TARGET, isRefresh: true);
    $got = implode(' ', array_keys(array_filter([
        'json' => $load->hasAny(),
        'load' => $load->hasSecret($body),
        'refresh' => $refresh->hasSecret($body),
        'saves' => $refresh->isSavedByRefresh($body),
    ])));
    if ($got !== $want) {
        echo "$name: got \"$got\", want \"$want\"\n";
        $status = 1;
    }
}
exit($status);

<?php

use Illuminate\Http\Request;
use Illuminate\Session\Middleware\StartSession;
use Illuminate\Support\Facades\{DB, Route};

$team = fn () => DB::table('tasks')->where('team_id', (int) request('v'));
$read = fn () => $team()->pluck('title')->all();
$json = fn (iterable $titles) => response()->json($titles)->header('CDN-Cache-Control', 'max-age=60');
$html = fn (array $titles) => '<!doctype html><html><head><title>Café</title></head><body><p>'.implode(',', $titles).'</p></body></html>';
$page = fn () => response($html($read()));
$many = function () {
    for ($id = 1; $id <= (int) request('v'); $id++) {
        DB::table('tasks')->where('id', $id)->where('title', '<>', str_repeat('x', (int) request('pad')))->pluck('title');
    }

    return [];
};

Route::get('/play/{name}', function (Request $request, string $name) {
    $play = json_decode(file_get_contents(base_path("$name.json")), true);
    foreach ($play['statements'] as $sql) {
        DB::statement($sql);
    }
    $headers = $play['headers'] + ['Played-Referer' => $request->header('Referer', 'none')];

    return response(base64_decode($play['body']), $play['status'], $headers);
});

Route::get('/tasks/team', fn () => $json($read()));
Route::get('/tasks/token', fn () => $json(DB::table('tasks')->where('token', request('v'))->pluck('title')));
Route::get('/tasks/list', fn () => $json(DB::table('tasks')->whereIn('team_id', explode(',', request('v')))->pluck('title')));
Route::get('/tasks/like', function () use ($json) {
    $rows = DB::select("SELECT title FROM tasks WHERE title LIKE 'a%' AND team_id = ?", [(int) request('v')]);

    return $json(array_column($rows, 'title'));
});
// Laravel prepares every statement, and keeps none.
Route::get('/tasks/prepared', fn () => $json($read()));
Route::get('/many', $many);
Route::get('/skipped/many', $many);
Route::get('/plain', fn () => []);
Route::get('/status', function () use ($read) {
    $read();

    return response('', (int) request('v'), request('v') === '302' ? ['Location' => '/page/plain'] : []);
});
Route::get('/stream', function () use ($read) {
    $read();
    $send = function (): void {
        while (! connection_aborted()) {
            echo "data: 1\n\n";
            flush();
            usleep(50_000);
        }
    };

    return response()->stream($send, headers: ['Content-Type' => 'text/event-stream']);
});

Route::match(['GET', 'POST'], '/page/plain', fn () => $page()->header('Cache-Control', 'private, max-age=60'));
Route::get('/skipped/page', $page);
Route::get('/page/gzip', function (Request $request) use ($page, $html, $read) {
    $acceptsGzip = in_array('gzip', $request->getEncodings());

    return $acceptsGzip ? response(gzencode($html($read())))->header('Content-Encoding', 'gzip') : $page();
});
Route::get('/page/etag', fn (Request $request) => tap($page()->setEtag('v1'))->isNotModified($request));
Route::get('/page/seen', fn () => tap($page(), fn () => $team()->update(['seen_at' => now()])));

Route::middleware(StartSession::class)->group(function () use ($html, $read) {
    Route::get('/login', fn () => session()->flash('status', 'Welcome'));
    Route::get('/page/flash', function () use ($html, $read) {
        $read();

        return $html([session('status')]);
    });
});

// The remaining routes are for the checks that only this fixture has.
$markup = [
    'livewire' => '<div wire:snapshot="{}" wire:id="a"></div>',
    'navigate' => '<script src="/livewire.js" data-update-uri="/livewire/update"></script>',
    'inertia2' => '<div id="app" data-page="{&quot;component&quot;:&quot;Tasks&quot;}"></div>',
    'inertia3' => '<script data-page="app" type="application/json">{"component":"Tasks"}</script>',
    'region' => '<ul data-tidewire="TICKET"></ul>',
    'paginator' => '<a data-page="2">'.e('about wire:snapshot="{}"').'</a>',
];
Route::get('/page/with/{name}', function (string $name) use ($html, $read, $markup) {
    return $html([...$read(), str_replace('TICKET', Tidewire\Tidewire::ticket(), $markup[$name])]);
});
Route::get('/inertia/props', fn () => ['tasks' => $read(), 'tidewire' => Tidewire\Tidewire::ticket()]);
Route::get('/inertia/status', fn () => response('', (int) request('v'), ['X-Inertia' => 'true', 'X-Inertia-Location' => '/']));
Route::post('/livewire/update', fn () => [$read(), Tidewire\Tidewire::ticket()])->name('livewire.update');

<?php

use Illuminate\Http\Request;
use Illuminate\Session\Middleware\StartSession;
use Illuminate\Support\Facades\{DB, Mail, Route};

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

$perform = function (array $statements, string $effect): void {
    foreach ($statements as $sql) {
        DB::statement($sql);
    }
    match ($effect) {
        'mail' => Mail::raw('Welcome', fn ($message) => $message->to('b@example.com')),
        'job' => dispatch(new Reminder),
        '' => null,
    };
};
$play = function (Request $request, string $name) use ($perform) {
    $play = json_decode(file_get_contents(base_path("$name.json")), true);
    $perform($play['statements'], $play['effect']);
    app()->terminating(fn () => $perform($play['late'], $play['lateEffect']));
    $headers = $play['headers'] + ['Played-Referer' => $request->header('Referer', 'none')];
    $response = response(base64_decode($play['body']), $play['status'], $headers);
    if (! isset($play['session'])) {
        return $response;
    }

    return app(StartSession::class)->handle($request, function () use ($play, $response) {
        $before = array_filter(session()->all(), fn (string $key) => str_starts_with($key, 'play_'), ARRAY_FILTER_USE_KEY);
        foreach ($play['session'] as $key => $value) {
            $value === null ? session()->forget($key) : session()->put($key, $value);
        }

        return $response->header('Played-Session', json_encode((object) $before));
    });
};
foreach (['play', 'late-1', 'late-2', 'late-3'] as $route) {
    Route::get("/$route/{name}", $play);
}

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
Route::get('/page/seen', fn () => tap($page(), fn () => $team()->update(['last_seen_at' => now()])));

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

Route::get('/laravel/web', fn () => $html([...$read(), csrf_token()]))->middleware(['web', 'throttle:1000,1']);
Route::get('/laravel/terminable', $page)->middleware(CountsViews::class);
Route::get('/laravel/after', fn () => tap($page(), fn () => dispatch(new CountView)->afterResponse()));
Route::get('/laravel/enqueue', fn () => tap($page(), fn () => dispatch(new Reminder)->onConnection('database')));
Route::get('/laravel/monitored', function () use ($page) {
    $connection = DB::connection('monitoring');
    foreach (['telescope_entries', 'pulse_aggregates'] as $table) {
        $connection->getPdo()->exec("CREATE TABLE app_$table (id integer)");
        $connection->table($table)->insert(['id' => 1]);
        $connection->table($table)->where('id', 1)->delete();
    }

    return $page();
});
Route::prefix('laravel')->middleware(StartSession::class)->group(function () use ($html, $page, $read) {
    Route::get('/notify', fn () => tap([session('status')], fn () => session()->flash('alert', 'Saved')));
    Route::get('/flashes', fn () => [session('status'), session('alert')]);
    Route::get('/renew', fn () => tap($page(), fn () => session()->migrate(true)));
    Route::get('/logout', fn () => tap($page(), fn () => session()->invalidate()));
    Route::get('/key', fn () => [session('key')]);
    Route::get('/region', function () use ($html, $read) {
        session(['key' => request()->header('X-Key')]);

        return $html([...$read(), request('shows') ? session('key') : '', '<ul data-tidewire="'.Tidewire\Tidewire::ticket().'"></ul>']);
    });
});

<?php

use App\Events\Said;
use App\Inertia;
use App\Models\{Task, User};
use Illuminate\Foundation\Http\Middleware\VerifyCsrfToken;
use Illuminate\Support\Facades\{Auth, Broadcast, Route};

$tasks = function () {
    abort_unless(Auth::user()?->isIn(1), 403);

    // The bindings include a date and bytes that are no text.
    return Task::where('team_id', 1)->where('title', '<>', new DateTime)->whereRaw('? is not null', ["\xff"])->orderBy('id')->get();
};

Route::get('/', fn () => view('layout'));
Route::get('/login/{name}', fn ($name) => Auth::login(User::firstWhere('name', $name), remember: true));
Route::post('/logout', function () {
    Auth::logoutCurrentDevice();
    session()->invalidate();
});
Route::post('/logout-others', fn () => Auth::logoutOtherDevices('password'));
Route::post('/say', fn () => [(bool) broadcast(new Said(request('channel'), request('text')))->toOthers()]);
Route::post('/own/auth', fn () => Broadcast::auth(request()))->middleware(VerifyCsrfToken::class);
Route::post('/tenant/{name}', fn ($name) => session(['tenant' => $name]));
Route::post('/flash', fn () => session()->flash('status', 'Saved'));
Route::get('/flash', fn () => session('status', 'nothing'));
Route::get('/tasks', fn () => view('layout', ['html' => view('tasks', ['tasks' => $tasks()])]));
Route::get('/page', fn () => view('page', ['tasks' => $tasks()]));
Route::get('/api/tasks', fn () => response()->json($tasks())->header('CDN-Cache-Control', 'max-age=60'));

// These imitate Livewire's routes.
$component = fn () => '<section wire:id="a">'.view('tasks', ['tasks' => $tasks()]).'</section>';
Route::get('/livewire', fn () => view('layout', ['html' => $component()]));
Route::post('/livewire/update', fn () => ['components' => [['effects' => ['html' => $component()]]]])->name('livewire.update');

Route::get('/inertia', function () use ($tasks) {
    $tasks = $tasks();

    return Inertia::render('Tasks', [
        'tasks' => $tasks,
    ]);
});

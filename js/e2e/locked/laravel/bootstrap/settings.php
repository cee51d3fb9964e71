<?php

// Sessions, the cache and the queue are in the database, as they are by default in Laravel 12.
// Laravel 8 wants one file for each key, and the test writes those.
$providers = ['Auth', 'Broadcasting\\Broadcast', 'Bus', 'Cache', 'Cookie', 'Database', 'Encryption', 'Filesystem', 'Hashing',
    'Foundation\\Providers\\ConsoleSupport', 'Foundation\\Providers\\Foundation', 'Notifications\\Notification', 'Queue',
    'Session', 'Translation', 'View'];
$classOf = fn ($name) => 'Illuminate\\'.(str_contains($name, '\\') ? $name : "$name\\".str_replace('Hashing', 'Hash', $name)).'ServiceProvider';

return [
    'app' => [
        'key' => str_repeat('k', 32), 'cipher' => 'AES-256-CBC', 'url' => env('APP_URL'), 'locale' => 'en', 'fallback_locale' => 'en',
        'providers' => [...array_map($classOf, $providers), App\Provider::class],
        'aliases' => ['DB' => Illuminate\Support\Facades\DB::class],
    ],
    'auth' => [
        'defaults' => ['guard' => 'web'],
        'guards' => ['web' => ['driver' => 'session', 'provider' => 'users'], 'admin' => ['driver' => 'session', 'provider' => 'users']],
        'providers' => ['users' => ['driver' => 'eloquent', 'model' => App\Models\User::class]],
    ],
    'broadcasting' => ['default' => env('BROADCAST_CONNECTION', 'null')],
    'cache' => ['default' => 'database', 'prefix' => '', 'stores' => ['database' => ['driver' => 'database', 'table' => 'cache']]],
    'database' => ['default' => env('DB_CONNECTION'), 'migrations' => 'migrations', 'connections' => [
        'sqlite' => ['driver' => 'sqlite', 'database' => database_path('database.sqlite'), 'prefix' => ''],
        'mysql' => ['driver' => 'mysql', 'host' => '127.0.0.1', 'port' => env('DB_PORT'), 'database' => env('DB_DATABASE'), 'username' => 'root', 'prefix' => ''],
    ]],
    'logging' => ['default' => 'single', 'channels' => ['single' => ['driver' => 'single', 'path' => base_path('laravel.log')]]],
    'queue' => ['default' => 'database', 'failed' => ['driver' => 'null'], 'connections' => [
        'sync' => ['driver' => 'sync'],
        'database' => ['driver' => 'database', 'table' => 'jobs', 'queue' => 'default'],
    ]],
    'session' => [
        'driver' => 'database', 'table' => 'sessions', 'lifetime' => 120, 'expire_on_close' => false, 'lottery' => [100, 100],
        'cookie' => 'laravel_session', 'path' => '/', 'domain' => null, 'secure' => false, 'same_site' => 'lax',
    ],
    'view' => ['paths' => [resource_path('views')], 'compiled' => base_path('bootstrap/cache')],
];

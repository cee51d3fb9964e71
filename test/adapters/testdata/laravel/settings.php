<?php

[$scheme, $rest] = explode('://', getenv('DATABASE_URL'), 2);

return [
    'app' => ['key' => str_repeat('a', 32), 'cipher' => 'AES-256-CBC', 'locale' => 'en', 'fallback_locale' => 'en'],
    'auth' => [
        'defaults' => ['guard' => 'web'],
        'guards' => ['web' => ['driver' => 'session', 'provider' => 'members']],
        'providers' => ['members' => ['driver' => 'eloquent', 'model' => Illuminate\Foundation\Auth\User::class]],
    ],
    'cache' => ['default' => 'rows', 'stores' => ['rows' => ['driver' => 'database', 'table' => 'cache']]],
    'database' => ['default' => $scheme, 'connections' => [
        'sqlite' => ['driver' => 'sqlite', 'database' => $rest],
        // A new connection for each request would take longer than all that is measured.
        'postgres' => ['url' => getenv('DATABASE_URL'), 'options' => [PDO::ATTR_PERSISTENT => true]],
        'mysql' => ['url' => getenv('DATABASE_URL')],
        'monitoring' => ['driver' => 'sqlite', 'database' => ':memory:', 'prefix' => 'app_'],
    ]],
    'logging' => ['default' => 'errorlog', 'channels' => ['errorlog' => ['driver' => 'errorlog']]],
    'mail' => ['default' => 'array', 'mailers' => ['array' => ['transport' => 'array']], 'from' => ['address' => 'a@example.com', 'name' => 'A']],
    'queue' => ['default' => 'sync', 'connections' => [
        'sync' => ['driver' => 'sync'],
        'database' => ['driver' => 'database', 'table' => 'jobs', 'queue' => 'default'],
    ]],
    'session' => [
        'driver' => 'database', 'table' => 'sessions', 'lifetime' => 120, 'expire_on_close' => false, 'lottery' => [0, 1],
        'cookie' => 'laravel_session', 'path' => '/', 'domain' => null, 'secure' => false,
    ],
    // One check sends this header, to see the package with its default settings.
    'tidewire' => isset($_SERVER['HTTP_X_DEFAULTS']) ? [] : ['pages' => true, 'skip' => ['/skipped'], 'cached_pages' => ['/play/listed']],
    'view' => ['paths' => [], 'compiled' => getenv('FIXTURE_DIR')],
];

<?php

namespace Tidewire;

use Illuminate\Cache\FileStore;

/**
 * What outlasts a request. It is kept in files, because the application's cache may cost a query. If
 * those cannot be written, each request begins without notes.
 */
class Notes
{
    public static function get(string $name): ?array
    {
        return rescue(fn () => self::store()->get(self::keyOf($name)), null, false);
    }

    public static function put(string $name, array $note): void
    {
        rescue(fn () => self::store()->forever(self::keyOf($name), $note), null, false);
    }

    public static function forget(string $name): void
    {
        rescue(fn () => self::store()->forget(self::keyOf($name)), null, false);
    }

    private static function store(): FileStore
    {
        return new FileStore(app('files'), storage_path('framework/cache/tidewire'));
    }

    private static function keyOf(string $name): string
    {
        return "$name ".config('tidewire.url');
    }
}

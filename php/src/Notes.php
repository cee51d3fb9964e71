<?php

namespace Tidewire;

use Closure;

/**
 * What outlasts a request. Each note is a small file of JSON, because the application's cache may cost
 * a query. If the files cannot be written, each request begins without notes.
 */
class Notes
{
    /** Returns a note, which is empty if there is none. */
    public static function get(string $name): array
    {
        $file = @fopen(self::pathOf($name), 'r');

        return $file ? self::read($file, LOCK_SH) : [];
    }

    /** Replaces a note by what a function makes of it, and returns that. Workers take turns. */
    public static function update(string $name, Closure $change): array
    {
        $path = self::pathOf($name);
        @mkdir(dirname($path), recursive: true);
        $file = @fopen($path, 'c+');
        if (! $file) {
            return $change([]);
        }
        $note = $change(self::read($file, LOCK_EX));
        ftruncate($file, 0);
        rewind($file);
        @fwrite($file, (string) json_encode($note));
        fclose($file);

        return $note;
    }

    public static function forget(string $name): void
    {
        @unlink(self::pathOf($name));
    }

    /** Forgets the oldest of the notes whose names begin with a word and a hyphen, if there are too many. */
    public static function keepLatest(string $word, int $limit): void
    {
        $folder = dirname(self::pathOf($word));
        $names = preg_grep("/^$word-/", @scandir($folder) ?: []);
        if (count($names) <= $limit) {
            return;
        }
        foreach (collect($names)->sortByDesc(fn (string $name) => @filemtime("$folder/$name"))->skip($limit) as $name) {
            @unlink("$folder/$name");
        }
    }

    /** Logs a warning, unless the named note has it already or has reached its limit of warnings. */
    public static function warnOnce(string $name, string $warning, int $limit = 1): void
    {
        $hash = md5($warning);
        $isDue = fn (array $hashes) => count($hashes) < $limit && ! in_array($hash, $hashes, true);
        if (! $isDue(self::get($name))) {
            return;
        }
        $isFirst = false; // Another worker may come between the two reads.
        self::update($name, function (array $hashes) use ($isDue, $hash, &$isFirst): array {
            $isFirst = $isDue($hashes);

            return $isFirst ? [...$hashes, $hash] : $hashes;
        });
        if ($isFirst) {
            rescue(fn () => logger()->warning("Tidewire: $warning"), null, false);
        }
    }

    /** Returns the note in a file, which stays locked until it is closed or unused. */
    private static function read(mixed $file, int $lock): array
    {
        flock($file, $lock);

        return (array) json_decode((string) @stream_get_contents($file), true);
    }

    private static function pathOf(string $name): string
    {
        return storage_path("framework/cache/tidewire/$name-".md5((string) config('tidewire.url')));
    }
}

<?php

// The fixture of the Laravel package, on Debian's Laravel. This file returns its kernel.

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Http\Kernel;
use Illuminate\Foundation\{Application, Bootstrap};
use Illuminate\Http\Request;

require 'Illuminate/autoload.php';
spl_autoload_register(function (string $class): void {
    if (str_starts_with($class, 'Tidewire\\')) {
        require __DIR__.'/../../../../php/src/'.substr($class, strlen('Tidewire\\')).'.php';
    }
});

/** Reads a member, as a session would. */
class Member
{
    public function handle(Request $request, Closure $next): mixed
    {
        if ($request->hasHeader('X-Member')) {
            app('db')->table('members')->where('id', (int) $request->header('X-Member'))->value('name');
        }

        return $next($request);
    }
}

/** Counts a view after the response. */
class CountsViews
{
    public function handle(Request $request, Closure $next): mixed
    {
        return $next($request);
    }

    public function terminate(): void
    {
        app('db')->table('tasks')->where('id', 12)->increment('views');
    }
}

class CountView
{
    public function handle(): void
    {
        (new CountsViews)->terminate();
    }
}

class Reminder implements Illuminate\Contracts\Queue\ShouldQueue
{
    use Illuminate\Bus\Queueable;

    public function handle(): void
    {
    }
}

class FixtureKernel extends Illuminate\Foundation\Http\Kernel
{
    protected $bootstrappers = [Bootstrap\HandleExceptions::class, Bootstrap\RegisterFacades::class, Bootstrap\BootProviders::class];
    protected $middleware = [Member::class];
    protected $middlewareGroups = ['web' => [
        Illuminate\Cookie\Middleware\EncryptCookies::class,
        Illuminate\Cookie\Middleware\AddQueuedCookiesToResponse::class,
        Illuminate\Session\Middleware\StartSession::class,
        Illuminate\View\Middleware\ShareErrorsFromSession::class,
        Illuminate\Foundation\Http\Middleware\VerifyCsrfToken::class,
        Illuminate\Routing\Middleware\SubstituteBindings::class,
    ]];
    protected $routeMiddleware = ['throttle' => Illuminate\Routing\Middleware\ThrottleRequests::class];
}

$app = new Application(getenv('FIXTURE_DIR'));
$app->instance('env', getenv('APP_ENV') ?: 'production');
$app->instance('config', new Illuminate\Config\Repository(require __DIR__.'/settings.php'));
$app->singleton(Kernel::class, FixtureKernel::class);
$app->singleton(ExceptionHandler::class, Illuminate\Foundation\Exceptions\Handler::class);
foreach (['Auth', 'Bus', 'Cache', 'Cookie', 'Database', 'Encryption', 'Filesystem', 'Mail', 'Queue', 'Session', 'Translation', 'View'] as $name) {
    $app->register("Illuminate\\$name\\{$name}ServiceProvider");
}
$app->register(Illuminate\Hashing\HashServiceProvider::class);
$app->register(Tidewire\ServiceProvider::class);
$app->booted(fn () => require __DIR__.'/routes.php');
// No package is discovered, and Laravel wants to note that in this folder.
@mkdir($app->bootstrapPath('cache'), recursive: true);

return $app->make(Kernel::class);

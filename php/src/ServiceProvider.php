<?php

namespace Tidewire;

use Illuminate\Auth\Events\{CurrentDeviceLogout, Logout, OtherDeviceLogout};
use Illuminate\Broadcasting\BroadcastManager;
use Illuminate\Contracts\Http\Kernel;
use Illuminate\Cookie\Middleware\EncryptCookies;
use Illuminate\Database\Events\QueryExecuted;
use Illuminate\Mail\Events\MessageSending;
use Illuminate\Queue\Queue;
use Illuminate\Session\Middleware\StartSession;
use Illuminate\Support\Facades\{Event, Route};

class ServiceProvider extends \Illuminate\Support\ServiceProvider
{
    public function register(): void
    {
        // After config:cache, env returns nothing, and the cached settings take precedence.
        $defaults = [
            'url' => env('TIDEWIRE_URL', 'http://127.0.0.1:8080'),
            'public_url' => env('TIDEWIRE_PUBLIC_URL'),
            'key' => env('TIDEWIRE_KEY'),
            'secret' => env('TIDEWIRE_SECRET'),
            'pages' => env('TIDEWIRE_PAGES', false),
            'enabled' => env('TIDEWIRE_ENABLED'),
            'skip' => [],
            'cached_pages' => [],
        ];
        config(['tidewire' => config('tidewire', []) + $defaults]);
        config(['broadcasting.connections.tidewire.driver' => 'tidewire']);
        $this->callAfterResolving(BroadcastManager::class, function (BroadcastManager $drivers): void {
            $drivers->extend('tidewire', fn () => new Broadcaster);
        });
        $this->app->singleton(StartSession::class, fn ($app) => new Sessions($app['session'], fn () => app('cache')));
    }

    public function boot(): void
    {
        $this->callAfterResolving(Kernel::class, fn (Kernel $kernel) => $kernel->prependMiddleware(Middleware::class));
        Event::listen(QueryExecuted::class, fn (QueryExecuted $query) => self::recorder()?->record($query));
        Event::listen(MessageSending::class, fn () => self::recorder()?->addEffect('mail'));
        // The event JobQueued would miss batches and the driver "sync".
        Queue::createPayloadUsing(function (): array {
            self::recorder()?->addEffect('job');

            return [];
        });
        // Livewire 2 has other events.
        if ($this->app->bound('livewire') && class_exists(\Livewire\EventBus::class)) {
            (new MountedProperties)->listen();
        }
        $logouts = [Logout::class, CurrentDeviceLogout::class, OtherDeviceLogout::class];
        Event::listen($logouts, function (object $logout): void {
            $id = $logout->user?->getAuthIdentifier();
            // Echo's channels work while the adapter is off, so only tests may leave this out.
            $isLeftOut = $this->app->runningUnitTests() && ! Settings::isOn();
            if (filled($id) && Settings::hasKey() && ! $isLeftOut) {
                Tidewire::reauthorize($id);
            }
        });
        Route::post('tidewire', Authorizer::class)
            ->name('tidewire')
            ->middleware([EncryptCookies::class, StartSession::class]);
    }

    private static function recorder(): Trace|Late|null
    {
        return Trace::current() ?? Late::current();
    }
}

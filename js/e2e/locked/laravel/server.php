<?php

// OPcache would keep a configuration for two seconds after a test has changed it.
ini_set('opcache.revalidate_freq', '0');

if ($_SERVER['REQUEST_URI'] === '/app.js') {
    return false;
}
$kernel = (require __DIR__.'/bootstrap/app.php')->make(Illuminate\Contracts\Http\Kernel::class);
$request = Illuminate\Http\Request::capture();
$kernel->terminate($request, $kernel->handle($request)->send());

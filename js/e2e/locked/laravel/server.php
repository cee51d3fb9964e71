<?php

if ($_SERVER['REQUEST_URI'] === '/app.js') {
    return false;
}
$kernel = (require __DIR__.'/bootstrap/app.php')->make(Illuminate\Contracts\Http\Kernel::class);
$request = Illuminate\Http\Request::capture();
$kernel->terminate($request, $kernel->handle($request)->send());

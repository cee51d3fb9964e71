// biome-ignore-all lint/correctness/noUnusedImports: The guide's lines use them.
import { router } from '@inertiajs/core'
import Echo from 'laravel-echo'

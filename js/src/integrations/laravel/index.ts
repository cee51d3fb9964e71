/** Refreshes the pages of Blade, Livewire and Inertia that have a ticket. */
export { type InertiaRouter, keepInertiaFresh } from './inertia.js'
export type { LaravelOptions } from './refresh.js'
export { keepViewsFresh } from './views.js'

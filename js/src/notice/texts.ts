// The texts of the notice, in the page's language.

/**
 * Why the notice shows:
 *
 * - `changed`: the page lacks a change.
 * - `delayed`: the backend has had no time to refresh the page for 30 s.
 * - `field`: a field of the user's form has a new value on the server.
 * - `deployed`: the application has a new version.
 * - `unavailable`: the application no longer serves the page to this user.
 * - `held`: the form was not submitted, because that would overwrite a new value.
 * - `moved`: a click was void, because another record had just moved under the pointer.
 * - `unbound`: a click was refused, because its new control lacks a listener.
 */
export type Reason = 'changed' | 'delayed' | 'field' | 'deployed' | 'unavailable' | 'held' | 'moved' | 'unbound'

/** The text for each reason, and for each button. */
export type Texts = Readonly<Record<Reason | 'refresh' | 'discard' | 'close', string>>

const ENGLISH: Texts = {
  changed: 'This page has changed.',
  delayed: 'Updates to this page are delayed.',
  field: 'A field has a new value:',
  deployed: 'A new version is available.',
  unavailable: 'This page is no longer available.',
  held: 'Not saved. Save again to overwrite:',
  moved: 'The page changed just before your click. Try again.',
  unbound: 'Refresh the page to use this.',
  refresh: 'Refresh',
  discard: 'Discard edits and refresh',
  close: 'Close',
}

const TRANSLATIONS: Readonly<Record<string, Texts>> = {
  es: {
    changed: 'Esta página ha cambiado.',
    delayed: 'Esta página se actualiza con retraso.',
    field: 'Un campo tiene un nuevo valor:',
    deployed: 'Hay una nueva versión disponible.',
    unavailable: 'Esta página ya no está disponible.',
    held: 'No se ha guardado. Guarde de nuevo para sobrescribir:',
    moved: 'La página cambió justo antes del clic. Inténtelo de nuevo.',
    unbound: 'Actualice la página para usar esto.',
    refresh: 'Actualizar',
    discard: 'Descartar cambios y actualizar',
    close: 'Cerrar',
  },
  fr: {
    changed: 'Cette page a changé.',
    delayed: 'Cette page est actualisée avec du retard.',
    field: 'Un champ a une nouvelle valeur :',
    deployed: 'Une nouvelle version est disponible.',
    unavailable: 'Cette page n’est plus disponible.',
    held: 'Non enregistré. Enregistrez de nouveau pour écraser :',
    moved: 'La page a changé juste avant le clic. Réessayez.',
    unbound: 'Actualisez la page pour utiliser ceci.',
    refresh: 'Actualiser',
    discard: 'Abandonner la saisie et actualiser',
    close: 'Fermer',
  },
  de: {
    changed: 'Diese Seite hat sich geändert.',
    delayed: 'Diese Seite wird verzögert aktualisiert.',
    field: 'Ein Feld hat einen neuen Wert:',
    deployed: 'Eine neue Version ist verfügbar.',
    unavailable: 'Diese Seite ist nicht mehr verfügbar.',
    held: 'Nicht gespeichert. Zum Überschreiben erneut speichern:',
    moved: 'Die Seite hat sich kurz vor dem Klick geändert. Bitte erneut versuchen.',
    unbound: 'Dafür bitte die Seite neu laden.',
    refresh: 'Neu laden',
    discard: 'Eingaben verwerfen und neu laden',
    close: 'Schließen',
  },
  pt: {
    changed: 'Esta página mudou.',
    delayed: 'Esta página está sendo atualizada com atraso.',
    field: 'Um campo tem um novo valor:',
    deployed: 'Há uma nova versão disponível.',
    unavailable: 'Esta página não está mais disponível.',
    held: 'Não foi salvo. Salve de novo para sobrescrever:',
    moved: 'A página mudou pouco antes do clique. Tente de novo.',
    unbound: 'Atualize a página para usar isto.',
    refresh: 'Atualizar',
    discard: 'Descartar edições e atualizar',
    close: 'Fechar',
  },
  ja: {
    changed: 'このページは変更されました。',
    delayed: 'このページの更新が遅れています。',
    field: '項目の値が変更されました：',
    deployed: '新しいバージョンがあります。',
    unavailable: 'このページは利用できなくなりました。',
    held: '保存されていません。上書きするには、もう一度保存してください：',
    moved: 'クリックの直前にページが変更されました。もう一度お試しください。',
    unbound: '利用するには、ページを更新してください。',
    refresh: '更新',
    discard: '入力を破棄して更新',
    close: '閉じる',
  },
}

/** Returns the texts for a language tag such as `pt-BR`, or else the English ones. */
export function textsIn(lang: string): Texts {
  return TRANSLATIONS[lang.slice(0, 2).toLowerCase()] ?? ENGLISH
}

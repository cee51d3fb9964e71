# A mutation under the rules of wiki_recipe.yaml, for the scenario wikirestart.
mutations:
  - {name: rename, entity: page, update: {title: $title}, guard: authenticated}

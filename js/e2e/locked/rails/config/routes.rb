# frozen_string_literal: true

Rails.application.routes.draw do
  resources :tasks, only: %i[index create edit update] do
    get :cards, on: :collection
    get :rich, on: :member
    post :draft, on: :collection
  end
  get '/reports', to: 'tasks#index'
end

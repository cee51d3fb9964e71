import AsyncStorage from '@react-native-async-storage/async-storage'
import { sharedClient } from 'tidewire'
import { local } from 'tidewire/local'

export const client = sharedClient({
  url: process.env.EXPO_PUBLIC_TIDEWIRE_URL ?? 'http://localhost:8080/v1/socket',
  local: local({ persist: true, markPending: true, storage: AsyncStorage }),
})

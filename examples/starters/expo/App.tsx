import { useState } from 'react'
import { Button, ScrollView, StyleSheet, Switch, Text, TextInput, View } from 'react-native'
import { local } from 'tidewire/local'
import { useConnection, useLiveQuery, useMutation, useOutbox } from 'tidewire/react'
import './client'
import { addTodo, setDone, todos } from './tidewire.gen'

export function App() {
  const { rows } = useLiveQuery(todos())
  const add = useMutation(addTodo)
  const mark = useMutation(setDone)
  const [title, setTitle] = useState('')

  function submit() {
    if (title.trim()) add({ id: local.id(), title })
    setTitle('')
  }

  return (
    <View style={styles.screen}>
      <SyncStatus />
      <TextInput
        style={styles.input}
        placeholder="Add a todo"
        value={title}
        onChangeText={setTitle}
        onSubmitEditing={submit}
      />
      <ScrollView>
        {rows.map((todo) => (
          <View key={todo.id} style={[styles.row, local.isPending(todo) && styles.pending]}>
            <Switch
              accessibilityLabel={todo.title}
              value={todo.done}
              onValueChange={(done) => void mark({ id: todo.id, done })}
            />
            <Text>{todo.title}</Text>
          </View>
        ))}
      </ScrollView>
    </View>
  )
}

function SyncStatus() {
  const { status } = useConnection()
  const { pending, failed } = useOutbox()
  return (
    <>
      <Text>{`${status === 'connected' ? 'Online' : 'Offline'}, ${pending.length} unsent`}</Text>
      {failed.map((write) => (
        <View key={write.key}>
          <Text>{write.error.message}</Text>
          <Button title="Retry" onPress={() => write.retry()} />
          <Button title="Discard" onPress={() => write.discard()} />
        </View>
      ))}
    </>
  )
}

const styles = StyleSheet.create({
  screen: { flex: 1, gap: 12, paddingHorizontal: 16, paddingVertical: 64 },
  input: { borderWidth: 1, borderRadius: 8, padding: 12 },
  row: { flexDirection: 'row', alignItems: 'center', gap: 12, paddingVertical: 6 },
  pending: { opacity: 0.5 },
})

package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;

/** A durable set of named text records. */
interface NamedTextRecordStore {
  /**
   * A function that computes the new text of a record from its current text. The function might be
   * called several times.
   */
  @FunctionalInterface
  interface Update {
    String apply(Optional<String> current) throws IOException;
  }

  /** Returns the texts of all records, by name. */
  Map<String, String> readAll() throws IOException;

  /** Atomically creates or replaces a record. Nothing is written if the text does not change. */
  default void update(String name, Update update) throws IOException {
    change(name, current -> Optional.of(update.apply(current)));
  }

  /** Works like {@link #update}, but the change can also remove the record or leave it absent. */
  void change(String name, ClusterTextRecordStore.Change change) throws IOException;
}

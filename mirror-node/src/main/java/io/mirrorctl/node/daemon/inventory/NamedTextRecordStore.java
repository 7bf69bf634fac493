package io.mirrorctl.node.daemon.inventory;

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
  void update(String name, Update update) throws IOException;
}

package io.mirrorctl.node.targets;

import io.mirrorctl.scsi.state.LunStore;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.UUID;

/**
 * Where targets are kept, with the records of their LUNs. One node at a time uses them, until it
 * closes this or ends.
 *
 * <p>Threading: one thread at a time. Failure: what cannot be read is never taken for nothing, as
 * LUNs would be gone by that.
 */
interface TargetStore extends Closeable {

  /** All there are. */
  List<TargetRecord> read() throws IOException;

  /** Keeps one, instead of what was kept under its name; durable when it returns. */
  void put(TargetRecord target) throws IOException;

  /** Forgets one, with its numbers. */
  void remove(String name) throws IOException;

  /** Which numbers of a target were arrays' that are LUNs no more. */
  LunNumbers numbers(String target) throws IOException;

  /** Keeps them; durable when it returns. */
  void putNumbers(String target, LunNumbers numbers) throws IOException;

  /** Where the record of an array is kept while that is a LUN: docs/reference/formats.md. */
  LunStore lun(UUID array);

  /**
   * The number of the last card that this node has written on an array's disks, or gone by. Lower
   * ones are history, also when the array is a LUN no more. 0 where records are kept elsewhere.
   */
  default long lastCard(UUID array) throws IOException {
    return 0;
  }

  /** Keeps that number. */
  default void lastCard(UUID array, long number) throws IOException {}

  /** Forgets what was reserved of an array, if anything was. */
  void removeLun(UUID array) throws IOException;
}

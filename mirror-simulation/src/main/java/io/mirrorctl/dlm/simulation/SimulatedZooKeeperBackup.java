package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.SequencedMap;

/** A backup of all data in the simulated ZooKeeper. */
public final class SimulatedZooKeeperBackup {
  private static final long NO_SESSION = 0;

  private final SimulatedZooKeeper servers;
  private final SequencedMap<String, StoreEntry> saved;

  /**
   * Takes a backup of the current entries. The backup omits ephemeral entries, which would expire
   * after a restore.
   */
  public SimulatedZooKeeperBackup(SimulatedZooKeeper servers) {
    this.servers = servers;
    this.saved = entriesBelow(StorePath.ROOT);
    saved.values().removeIf(entry -> entry.session() != NO_SESSION);
  }

  /** Returns all entries below a path, with parents before their children. */
  private SequencedMap<String, StoreEntry> entriesBelow(String parent) {
    SequencedMap<String, StoreEntry> entries = new LinkedHashMap<>();
    for (String name : servers.peekChildren(parent)) {
      String path = (parent.equals(StorePath.ROOT) ? "" : parent) + "/" + name;
      entries.put(path, servers.peek(path).orElseThrow());
      entries.putAll(entriesBelow(path));
    }
    return entries;
  }

  /**
   * Replaces all entries and their versions with the saved ones. The caller must ensure that no
   * node is running.
   */
  public void restore() {
    List<StoreOp> ops = new ArrayList<>();
    entriesBelow(StorePath.ROOT)
        .reversed()
        .forEach((path, entry) -> ops.add(new StoreOp.Delete(path, entry.version())));
    saved.forEach((path, entry) -> {
      ops.add(new StoreOp.Create(path, entry.data(), StoreOp.Lifetime.PERSISTENT));
      for (int version = 0; version < entry.version(); version++) {
        ops.add(new StoreOp.Put(path, entry.data(), version));
      }
    });
    CommitResult result = servers.commit(NO_SESSION, ops);
    Invariant.check(result instanceof CommitResult.Committed, "the restore failed: %s", result);
  }
}

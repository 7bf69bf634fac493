package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.volume.state.VolumeFile;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The lists of the files of deleted volumes that may still exist. A node keeps its list in its
 * state directory, which a restore of ZooKeeper does not change, and shares it through ZooKeeper.
 * Each file has one empty record, whose name identifies the file.
 *
 * <p>Threading: any thread. All methods block.
 */
public final class DeletedFileStore {
  private static final String KIND = "deleted-files";
  private static final String ACTION = "exchanging the lists of deleted files";

  private final Optional<FileRecordStore> local;

  DeletedFileStore(Optional<FileRecordStore> arrays) {
    local = arrays.map(store -> new FileRecordStore(store.directory().resolve(KIND)));
  }

  /** Returns this node's list, which is empty if the node has no state directory. */
  public List<VolumeFile> readLocal() throws IOException {
    return local.isPresent() ? decode(local.get().readAll().keySet()) : List.of();
  }

  /** Durably adds a file to this node's list, or removes it. */
  public void setLocal(VolumeFile file, boolean listed) throws IOException {
    if (local.isPresent()) {
      local.get().change(nameOf(file), _ -> text(listed));
    }
  }

  /** Returns the files that the nodes have shared. */
  public List<VolumeFile> readShared(ClusterNode node) throws IOException {
    return decode(Await.response(shared(node).names(), ACTION));
  }

  /** Adds a file to the shared list, or removes it. */
  public void setShared(ClusterNode node, VolumeFile file, boolean listed) throws IOException {
    shared(node).update(nameOf(file), ACTION, Await.DEFAULT_TIMEOUT, _ -> text(listed));
  }

  private static ClusterTextRecordStore shared(ClusterNode node) {
    return ClusterTextRecordStore.overwritingUnreadable(node.lockspaceContext(), KIND);
  }

  private static Optional<String> text(boolean listed) {
    return listed ? Optional.of("{}\n") : Optional.empty();
  }

  private static String nameOf(VolumeFile file) {
    return file.pool() + "." + file.name();
  }

  private static List<VolumeFile> decode(Collection<String> names) {
    return names.stream().flatMap(name -> decode(name).stream()).toList();
  }

  private static Optional<VolumeFile> decode(String name) {
    int dot = name.indexOf('.');
    try {
      return Optional.of(
          new VolumeFile(
              UUID.fromString(name.substring(0, Math.max(0, dot))), name.substring(dot + 1)));
    } catch (IllegalArgumentException foreign) {
      return Optional.empty();
    }
  }
}

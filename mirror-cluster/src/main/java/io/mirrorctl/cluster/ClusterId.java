package io.mirrorctl.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The UUID that identifies a cluster in on-disk records. It lets a node recognize the records of
 * its own cluster. The first node creates the UUID and stores it in ZooKeeper. A node therefore
 * gets a different UUID if it uses other ZooKeeper servers, or if the servers have lost their data.
 * The methods of this class block.
 */
final class ClusterId {
  static final String PATH = "/ensemble";

  private static final String HEADER = "mirrorctl-ensemble 1";
  private static final String DESCRIPTION = "the ID of the cluster's ensemble";

  private ClusterId() {}

  /** Reads the cluster's UUID, and creates it if it does not exist. */
  static UUID readOrCreate(Store store, Env env) throws IOException {
    while (true) {
      Optional<StoreEntry> entry = Await.uninterruptibly(store.read(PATH), DESCRIPTION);
      if (entry.isPresent()) {
        try {
          return decode(entry.get().data());
        } catch (IllegalArgumentException e) {
          throw new IOException(
              "%s cannot be read (%s); run the same release on all nodes"
                  .formatted(DESCRIPTION, e.getMessage()),
              e);
        }
      }
      Bytes newId = encode(env.randomUuid());
      try {
        var _ =
            Await.uninterruptibly(
                store.commit(List.of(new StoreOp.Create(PATH, newId, StoreOp.Lifetime.PERSISTENT))),
                DESCRIPTION);
      } catch (IOException e) {
        if (!(e.getCause() instanceof OutcomeUnknownException)) {
          throw e;
        }
      }
      // Read the entry in any case, regardless of which node created it or how this commit ended.
    }
  }

  static Bytes encode(UUID ensemble) {
    return Bytes.utf8(HEADER + "\n" + ensemble + "\n");
  }

  static UUID decode(Bytes data) {
    List<String> lines = data.text().lines().toList();
    checkArgument(
        lines.size() == 2 && lines.getFirst().equals(HEADER),
        "%s holds \"%s\"",
        PATH,
        data.text().strip());
    UUID ensemble = UUID.fromString(lines.get(1));
    checkArgument(ensemble.toString().equals(lines.get(1)), "%s holds \"%s\"", PATH, lines.get(1));
    return ensemble;
  }
}

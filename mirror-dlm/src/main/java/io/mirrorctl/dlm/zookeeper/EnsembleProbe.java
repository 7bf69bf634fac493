package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.Map;

/** Queries each server of a ZooKeeper ensemble directly, without a session. */
public final class EnsembleProbe {
  private EnsembleProbe() {}

  /**
   * Returns whether each server is serving clients, keyed by the server's {@code host:port}. This
   * method can block for several seconds.
   */
  public static Map<String, Boolean> serving(ZooKeeperOptions options) throws IOException {
    try {
      var diagnosis = new EnsembleDiagnosis(options, ZooKeeperConnector.config(options));
      Map<String, Boolean> serving = new LinkedHashMap<>();
      for (String server :
          EnsembleServerTracker.currentServers(options.connectString()).split(",", -1)) {
        serving.put(server, diagnosis.isServing(server));
      }
      return serving;
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}

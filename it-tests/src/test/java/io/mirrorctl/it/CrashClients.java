package io.mirrorctl.it;

import java.io.IOException;
import java.util.List;

/**
 * The method by which the clients of a crash test, which write until their node dies, connect to
 * the array.
 */
interface CrashClients {

  /** NBD clients. */
  CrashClients NBD =
      array -> {
        RawNbd first = array.connect();
        if (!first.multiConn()) {
          throw new AssertionError("a flush on one connection does not cover the other one");
        }
        return List.of(first, array.connect());
      };

  /** Opens two connections. A flush on either connection also covers the writes on the other. */
  List<RawDisk> connect(ServedArray array) throws IOException;

  /**
   * Verifies that the node has the state that the clients require. Call this method after each
   * start of the node.
   */
  default void onNodeStarted(ServedArray array) throws IOException, InterruptedException {}
}

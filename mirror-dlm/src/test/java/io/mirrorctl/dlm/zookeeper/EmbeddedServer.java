package io.mirrorctl.dlm.zookeeper;

import java.nio.file.Path;

/** A program that runs an {@link EmbeddedZooKeeper} in a separate process until it is killed. */
public final class EmbeddedServer {
  private EmbeddedServer() {}

  /** Starts the server and prints the connect string on one line. */
  public static void main(String[] arguments) throws Exception {
    try (var server =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(Path.of(arguments[0])))) {
      System.out.println(server.connectString());
      server.ended().join();
    }
  }
}

package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.MultiConnectionReader;
import java.io.Closeable;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.function.UnaryOperator;

/** A server on its own Unix socket, with timeouts that are long enough for a slow machine. */
public final class TestServer implements Closeable {
  private final Path directory;
  public final NbdExports exports = new NbdExports();
  public final NbdServer server;

  private TestServer(UnaryOperator<NbdServerConfig> changes, int sharedReaderThreshold)
      throws IOException {
    directory = Files.createTempDirectory("nbd");
    NbdServerConfig config =
        NbdServerConfig.on(new Endpoint.Unix(directory.resolve("socket")))
            .withTimeouts(Duration.ofMinutes(1), Duration.ofMinutes(1), Duration.ofSeconds(20));
    server =
        NbdServer.start(
            changes.apply(config),
            exports,
            Optional.empty(),
            StallTolerantClock.env(),
            sharedReaderThreshold);
  }

  public static TestServer start() {
    return start(config -> config);
  }

  public static TestServer start(UnaryOperator<NbdServerConfig> changes) {
    return start(changes, MultiConnectionReader.defaultThreshold());
  }

  /**
   * Starts a server.
   *
   * @param sharedReaderThreshold the number of busy connections at which a single thread starts to
   *     read from all of them
   */
  public static TestServer start(
      UnaryOperator<NbdServerConfig> changes, int sharedReaderThreshold) {
    try {
      return new TestServer(changes, sharedReaderThreshold);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  public TestServer with(String export, BlockDevice device) {
    exports.add(export, device, "");
    return this;
  }

  public Endpoint address() {
    return server.addresses().getFirst();
  }

  /** Returns the URI of an export, for programs that accept URIs. */
  public String uri(String export) {
    return "nbd+unix:///%s?socket=%s".formatted(export, directory.resolve("socket"));
  }

  public RawClient client(String export, boolean structured) throws IOException {
    return RawClient.onExport(address(), export, structured);
  }

  @Override
  public void close() {
    try {
      server.close();
      Files.deleteIfExists(directory.resolve("socket"));
      Files.deleteIfExists(directory);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}

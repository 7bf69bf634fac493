package io.mirrorctl.node.daemon.nbd;

import static java.util.Objects.requireNonNull;

import com.google.common.io.Closer;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.copy.OverlayDevice;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.ExportWriteAccessLock;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.PrivateDirectory;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The NBD exports of the snapshots that are attached on this host; see docs/protocols/copies.md.
 * They have a private socket of their own, so that no client of the arrays can list them or write
 * to an overlay. A name is never used twice, so an attachment cannot meet a fresh overlay.
 *
 * <p>Threading: any thread.
 */
public final class SnapshotExports implements Closeable {
  private static final System.Logger LOG = System.getLogger(SnapshotExports.class.getName());

  /** The time that the attach service or its worker may take to start. */
  private static final Duration GRACE_PERIOD = Duration.ofMinutes(2);

  /** The free space without which the overlay might not even hold a small journal. */
  private static final long MIN_FREE_BYTES = 16 << 20;

  private final Optional<Path> socket;
  private final Path overlayDirectory;
  private final Env env;
  private final NbdExports exports = new NbdExports();

  /** The reader and the overlay of each export. */
  private final Map<String, Closer> files = new ConcurrentHashMap<>();

  @GuardedBy("this")
  private Optional<NbdServer> server = Optional.empty();

  @GuardedBy("this")
  private boolean closed;

  /** Creates an empty set of exports. The first export opens the socket. */
  public SnapshotExports(NodeConfig config, Optional<Path> controlSocket, Env env) {
    this.socket =
        controlSocket.map(
            path -> LocalNbdSocket.pathFor(path.toAbsolutePath()).resolveSibling("snap"));
    this.overlayDirectory =
        config
            .scan()
            .last()
            .map(Path::getParent)
            .orElseGet(() -> Path.of(System.getProperty("java.io.tmpdir")));
    this.env = env;
  }

  /** Exports a snapshot for one attachment. This method owns the reader, even if it fails. */
  public synchronized NbdUri add(SnapshotReader reader) throws IOException {
    String label = reader.description().id().label();
    String name = label + "/" + env.randomUuid();
    Closer opened = Closer.create();
    opened.register(reader::close);
    files.put(name, opened);
    try {
      Endpoint address = listen();
      OverlayDevice device = opened.register(createOverlay(reader));
      var lock = new ExpiringAttachLock(GRACE_PERIOD, () -> remove(name), env);
      exports.add(
          name,
          device,
          "mirrorctl snapshot " + label,
          false,
          lock,
          ExportWriteAccessLock.ALLOW_ALL);
      lock.startGracePeriod();
      return new NbdUri(false, address, name, Optional.empty());
    } catch (IOException | RuntimeException e) {
      remove(name);
      throw e;
    }
  }

  private OverlayDevice createOverlay(SnapshotReader reader) throws IOException {
    try {
      if (PrivateFiles.createDirectories(overlayDirectory).toFile().getUsableSpace()
          < MIN_FREE_BYTES) {
        throw new IOException("less than %s is free".formatted(ByteSize.format(MIN_FREE_BYTES)));
      }
      return new OverlayDevice(
          reader.description(), reader::read, overlayDirectory, OverlayDevice.MAX_OVERLAY_BYTES);
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s cannot be attached, because the node cannot store temporary data in %s (%s); make that directory writable and free space there, or use another host"
              .formatted(
                  reader.description().id().label(), overlayDirectory, CommandFailure.of(e).text()),
          e);
    }
  }

  @GuardedBy("this")
  private Endpoint listen() throws IOException {
    if (closed || socket.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED, "only a running node with a control socket can attach a snapshot");
    }
    if (server.isEmpty()) {
      PrivateDirectory.create(requireNonNull(socket.get().getParent()));
      server =
          Optional.of(NbdServer.start(LocalNbdSocket.serverConfig(socket.get()), exports, env));
    }
    return new Endpoint.Unix(socket.get());
  }

  /** Closes the files first, because {@code detach} waits for the export to disappear. */
  private void remove(String name) {
    try (var _ = files.remove(name)) {
      LOG.log(Level.DEBUG, "closing the export {0}", name);
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot close the overlay of {0}: {1}", name, e.getMessage());
    }
    try {
      boolean _ = exports.remove(name);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  @Override
  public synchronized void close() throws IOException {
    closed = true;
    try {
      if (server.isPresent()) {
        server.get().close();
      }
    } finally {
      files.keySet().forEach(this::remove);
    }
  }
}

package io.mirrorctl.attach;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ListeningSocket;
import io.mirrorctl.net.PrivateSocket;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * The Unix socket on which a server that is shutting down, or the command that takes a snapshot,
 * requests the writeback of an attached device's cached data.
 *
 * <p>The server requests a writeback simply by connecting. The attach process sends one byte per
 * second as a heartbeat, and closes the connection when the writeback has finished or stalled. The
 * last byte after a stall or an error is {@link #INCOMPLETE}, which earlier releases neither send
 * nor examine. The server cannot call {@code sync} itself, because that call hangs uninterruptibly
 * while the array is stalled. Ending the stall might require restarting the server, and a server
 * that hangs in {@code sync} cannot be restarted.
 */
final class WritebackRequestSocket implements Closeable {
  private static final System.Logger LOG = System.getLogger(WritebackRequestSocket.class.getName());

  /** The name of the socket in the attachment's directory. */
  static final String NAME = "sync";

  private static final Duration HEARTBEAT_INTERVAL = Duration.ofSeconds(1);

  private static final byte INCOMPLETE = 1;

  private final ListeningSocket listener;
  private final BooleanSupplier writeback;
  private final Supplier<BooleanSupplier> progress;
  private final Env env;

  private WritebackRequestSocket(
      ListeningSocket listener,
      BooleanSupplier writeback,
      Supplier<BooleanSupplier> progress,
      Env env) {
    this.listener = listener;
    this.writeback = writeback;
    this.progress = progress;
    this.env = env;
  }

  /**
   * Starts to accept requests.
   *
   * @param writeback runs for each request, and returns when it is safe for the server to stop; its
   *     result is whether it has succeeded
   * @param progress creates one check per request; the check returns whether the server should keep
   *     waiting
   */
  static WritebackRequestSocket listen(
      Path path, BooleanSupplier writeback, Supplier<BooleanSupplier> progress, Env env)
      throws IOException {
    Files.deleteIfExists(path);
    ServerSocketChannel listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
    try {
      PrivateSocket.bind(listener, path, 0);
    } catch (IOException e) {
      listener.close();
      throw new IOException("cannot listen at %s: %s".formatted(path, e.getMessage()), e);
    }
    var socket =
        new WritebackRequestSocket(
            ListeningSocket.of(listener, new Endpoint.Unix(path)), writeback, progress, env);
    env.io().execute(socket::acceptAll);
    return socket;
  }

  private void acceptAll() {
    listener.acceptAll("writeback socket", env, server -> env.ioWhenPossible(() -> reply(server)));
  }

  private void reply(SocketChannel server) {
    try (server) {
      BooleanSupplier advancing = progress.get();
      CompletableFuture<Boolean> done = Await.start(env.io(), writeback::getAsBoolean);
      while (!Await.completesWithin(done, HEARTBEAT_INTERVAL)) {
        if (!advancing.getAsBoolean()) {
          LOG.log(
              Level.WARNING,
              "the writeback of cached data has stalled, so the process that requested it"
                  + " continues without waiting for it to finish");
          server.write(ByteBuffer.wrap(new byte[] {INCOMPLETE}));
          return;
        }
        server.write(ByteBuffer.allocate(1));
      }
      if (done.isCompletedExceptionally() || !done.join()) {
        server.write(ByteBuffer.wrap(new byte[] {INCOMPLETE}));
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "the server that requested a writeback has exited", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Requests a writeback and waits for it.
   *
   * @return false if the attachment sent no heartbeat within the timeout
   */
  static boolean request(Path path, Duration timeout, Env env)
      throws IOException, InterruptedException {
    try (SocketChannel attachment = SocketChannel.open(UnixDomainSocketAddress.of(path))) {
      while (true) {
        var read = Await.start(env.io(), () -> attachment.read(ByteBuffer.allocate(1)));
        if (!Await.completesWithin(read, timeout)) {
          return false;
        }
        if (Await.join(read) < 0) {
          return true;
        }
      }
    }
  }

  /**
   * Requests a writeback, and waits a limited time for it, whatever the attachment does.
   *
   * @return whether the writeback has finished without an error
   */
  static boolean requestWithin(Path path, Duration limit, Env env)
      throws IOException, InterruptedException {
    // Closing the channel ends a blocked connect or read.
    try (SocketChannel attachment = SocketChannel.open(StandardProtocolFamily.UNIX)) {
      CompletableFuture<Boolean> finished =
          Await.start(
              env.io(),
              () -> {
                attachment.connect(UnixDomainSocketAddress.of(path));
                ByteBuffer received = ByteBuffer.allocate(1);
                while (attachment.read(received.clear()) >= 0) {
                  if (received.get(0) == INCOMPLETE) {
                    return false;
                  }
                }
                return true;
              });
      return Await.completesWithin(finished, limit) && Await.join(finished);
    }
  }

  @Override
  public void close() throws IOException {
    listener.close();
  }
}

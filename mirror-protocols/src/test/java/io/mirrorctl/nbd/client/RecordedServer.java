package io.mirrorctl.nbd.client;

import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A server that sends the same recorded bytes to every client, regardless of the client's requests.
 *
 * <p>The server handles one connection at a time.
 */
final class RecordedServer implements Closeable {
  private final Path socket;
  private final ServerSocketChannel listener;
  private final Thread thread;
  private final AtomicInteger accepted = new AtomicInteger();
  private volatile byte[] recording = {};
  private volatile boolean hangsUp = true;

  RecordedServer(Path dir) throws IOException {
    socket = dir.resolve("recorded.sock");
    listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
    listener.bind(UnixDomainSocketAddress.of(socket));
    thread = Thread.ofPlatform().start(this::serve);
  }

  /** Sets the bytes that subsequent clients receive. */
  void setRecording(byte[] bytes) {
    recording = bytes;
  }

  /** Keeps the connection open after the last byte, so that clients wait. */
  void keepConnectionsOpen() {
    hangsUp = false;
  }

  /** Returns the number of clients that have connected. */
  int accepted() {
    return accepted.get();
  }

  Path socket() {
    return socket;
  }

  NbdUri uri() {
    return NbdUri.parse("nbd+unix:///disk?socket=" + socket);
  }

  private void serve() {
    ByteBuffer received = ByteBuffer.allocate(65_536);
    while (true) {
      try (SocketChannel connection = listener.accept()) {
        accepted.incrementAndGet();
        ByteBuffer out = ByteBuffer.wrap(recording);
        while (out.hasRemaining()) {
          connection.write(out);
        }
        if (hangsUp) {
          connection.shutdownOutput();
        }
        int n;
        do {
          n = connection.read(received.clear());
        } while (n >= 0);
      } catch (IOException e) {
        if (!listener.isOpen()) {
          return;
        }
      }
    }
  }

  @Override
  public void close() throws IOException {
    listener.close();
    try {
      thread.join();
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  /** A builder for a recording. */
  static final class RecordingBuilder {
    private final ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    private final DataOutputStream out = new DataOutputStream(bytes);

    RecordingBuilder greeting(int flags) throws IOException {
      out.writeLong(NbdProtocolConstants.INIT_MAGIC);
      out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
      out.writeShort(flags);
      return this;
    }

    RecordingBuilder reply(int option, int type, byte... data) throws IOException {
      FakeServer.reply(out, option, type, data);
      return this;
    }

    RecordingBuilder putLong(long value) throws IOException {
      out.writeLong(value);
      return this;
    }

    RecordingBuilder putShort(int value) throws IOException {
      out.writeShort(value);
      return this;
    }

    byte[] bytes() {
      return bytes.toByteArray();
    }
  }
}

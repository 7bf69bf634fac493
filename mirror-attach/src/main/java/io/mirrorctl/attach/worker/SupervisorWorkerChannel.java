package io.mirrorctl.attach.worker;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;

/**
 * The connection between a supervisor and a worker. The two processes may run different versions,
 * so unknown messages are skipped.
 *
 * <p>Threading: one thread receives, and any thread may send.
 */
public final class SupervisorWorkerChannel implements Closeable {
  /**
   * The type of a message, which is sent by name. The supervisor sends the first four types, and
   * the worker sends the others.
   */
  public enum Type {
    /** Configures the worker. The message text is the {@link WorkerConfig}. */
    CONFIGURE,
    /** The previous worker has exited. The text is the index of the preferred node. */
    SERVE,
    /** The worker must exit and leave its requests to the next worker. */
    STOP,
    /** The worker must flush the array and release it. */
    DETACH,
    /** The worker can take over. The text lists the files that it needs, one per line. */
    READY,
    /** The worker cannot take over. The text is the reason. */
    UNABLE,
    /** Requests are served. The text is the index of the node. */
    CONNECTED,
    /** Requests wait for a node. The text is the reason. */
    NO_NODE,
    /** Writes wait for free space. */
    NO_SPACE,
    /** Requests fail permanently. The text is the reason. */
    REVOKED,
    /** Reports the array's size. The message text is the size that the device should have. */
    SIZE,
    /** The kernel has closed the device. */
    CLOSED,
    /** The array is released. The text states whether the final flush has succeeded. */
    DETACHED
  }

  /** A message in either direction. */
  public record Message(Type type, String text) {}

  private final DataInputStream input;
  private final DataOutputStream output;

  public SupervisorWorkerChannel(SocketChannel socket) {
    input = new DataInputStream(Channels.newInputStream(socket));
    output = new DataOutputStream(Channels.newOutputStream(socket));
  }

  /** Sends a message, unless the peer has exited. */
  public synchronized void send(Type type, String text) {
    try {
      output.writeUTF(type.name());
      output.writeUTF(text);
    } catch (IOException e) {
      close(); // The receiving thread reports the failure.
    }
  }

  /**
   * Waits for the next message.
   *
   * @throws IOException if the peer has exited
   */
  public Message receive() throws IOException {
    while (true) {
      String name = input.readUTF();
      String text = input.readUTF();
      for (Type type : Type.values()) {
        if (type.name().equals(name)) {
          return new Message(type, text);
        }
      }
    }
  }

  @Override
  public void close() {
    try {
      input.close();
    } catch (IOException e) {
      // The socket is closed regardless.
    }
  }
}

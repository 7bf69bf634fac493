package io.mirrorctl.attach.worker;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;

/**
 * The connection between a supervisor and a worker. The two processes might run different versions,
 * so unknown messages are skipped.
 *
 * <p>Threading: one thread receives, and any thread may send.
 */
public final class SupervisorWorkerChannel implements Closeable {
  /**
   * The type of a message. The type is transmitted as the name of its constant. The supervisor
   * sends the first five types, and the worker sends the others.
   */
  public enum Type {
    /** Configures the worker. The message text is the {@link WorkerConfig}. */
    CONFIGURE,
    /**
     * Tells the worker to start serving, because the previous worker has exited. The message text
     * is the index of the preferred node.
     */
    SERVE,
    /** Tells the worker to exit and leave its requests to the next worker. */
    STOP,
    /** Tells the worker to flush the array and release it. */
    DETACH,
    /** Asks the worker for an {@link #ALIVE} message. */
    PING,
    /**
     * Answers a {@link #PING}. A worker also sends this message before {@link #READY}, to announce
     * that it answers pings. Workers of earlier releases do not.
     */
    ALIVE,
    /**
     * Reports that the worker is ready to take over the device. The message text lists the files
     * that the worker needs, one per line.
     */
    READY,
    /** Reports that the worker cannot take over the device. The message text is the reason. */
    UNABLE,
    /**
     * Reports that the worker is connected to a node and is serving requests. The message text is
     * the index of the node.
     */
    CONNECTED,
    /**
     * Reports that requests are waiting because no node is available. The message text is the
     * reason.
     */
    NO_NODE,
    /** Reports that writes are waiting for free space. */
    NO_SPACE,
    /** Reports that all requests now fail permanently. The message text is the reason. */
    REVOKED,
    /** Reports the array's size. The message text is the size that the device should have. */
    SIZE,
    /** Reports that the kernel has closed the device. */
    CLOSED,
    /**
     * Reports that the worker has released the array. The message text states whether the final
     * flush succeeded.
     */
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

package io.mirrorctl.attach.worker;

import com.google.common.primitives.Bytes;
import com.google.common.primitives.Shorts;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/**
 * A connection between a supervisor and a worker. The two processes might run different versions,
 * so unknown messages are skipped.
 *
 * <p>The channel on which the worker connects controls the process, and each device has a channel
 * of its own.
 *
 * <p>Threading: one thread receives, and any thread may send.
 */
public final class SupervisorWorkerChannel implements Closeable {
  /**
   * The type of a message. The type is transmitted as the name of its constant. The supervisor
   * sends the types up to {@link #PING}, and the worker sends the others.
   */
  public enum Type {
    /** Announces, as the first message, that the devices will follow in {@link #ADD} messages. */
    SHARE,
    /**
     * Passes a device to the worker. The first descriptor is the device's channel. The message text
     * names the remaining {@link DeviceDescriptors}, one per line.
     */
    ADD,
    /** Configures a device. The message text is the {@link WorkerConfig}. */
    CONFIGURE,
    /**
     * Tells the worker to start serving, because the previous worker has exited. The message text
     * is the index of the preferred node.
     */
    SERVE,
    /**
     * Tells the worker to stop serving and leave its requests to the next worker. The end of the
     * channel has the same effect.
     */
    STOP,
    /** Tells the worker to flush the array and release it. */
    DETACH,
    /** Asks the worker for an {@link #ALIVE} message. */
    PING,
    /**
     * Answers a {@link #PING}. A worker also sends this message before {@link #READY}, to announce
     * that it answers pings.
     */
    ALIVE,
    /**
     * Reports that the worker is ready to take over the device. The message text lists the files
     * that the worker needs, one per line.
     */
    READY,
    /**
     * Reports that the worker cannot take over the device, or has stopped serving it because of an
     * error. The message text is the reason.
     */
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
    /** Reports that requests are waiting because another worker has locked the request log. */
    LOCKED,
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

  /**
   * A message in either direction.
   *
   * @param descriptors the descriptors that came with the message, which the receiver must close
   */
  public record Message(Type type, String text, List<NativeFileDescriptor> descriptors) {
    /** Creates a message without descriptors. */
    public Message(Type type, String text) {
      this(type, text, List.of());
    }
  }

  private final UnixSocket socket;

  public SupervisorWorkerChannel(UnixSocket socket) {
    this.socket = socket;
  }

  /** Sends a message, unless the peer has exited. */
  public void send(Type type, String text) {
    try {
      send(new Message(type, text));
    } catch (IOException e) {
      endOutput(); // The peer then closes the channel, which the receiving thread reports.
    }
  }

  /** Sends a message with copies of its descriptors. */
  public synchronized void send(Message message) throws IOException {
    var bytes = new ByteArrayOutputStream();
    var output = new DataOutputStream(bytes);
    output.writeUTF(message.type().name());
    output.writeUTF(message.text());
    socket.send(bytes.toByteArray(), message.descriptors());
  }

  /**
   * Waits for the next message.
   *
   * @throws IOException if the peer has closed the channel or exited
   */
  public Message receive() throws IOException {
    while (true) {
      List<NativeFileDescriptor> descriptors = new ArrayList<>();
      try {
        String name = receiveText(descriptors);
        String text = receiveText(descriptors);
        for (Type type : Type.values()) {
          if (type.name().equals(name)) {
            var message = new Message(type, text, List.copyOf(descriptors));
            descriptors.clear();
            return message;
          }
        }
      } finally {
        descriptors.forEach(NativeFileDescriptor::close);
      }
    }
  }

  private String receiveText(List<NativeFileDescriptor> descriptors) throws IOException {
    byte[] length = socket.receive(Short.BYTES, descriptors);
    byte[] text = socket.receive(Short.toUnsignedInt(Shorts.fromByteArray(length)), descriptors);
    return new DataInputStream(new ByteArrayInputStream(Bytes.concat(length, text))).readUTF();
  }

  /** Lets the peer read the end of the channel. This side can still receive. Never blocks. */
  public void endOutput() {
    socket.shutdownOutput();
  }

  @Override
  public void close() {
    socket.close();
  }
}

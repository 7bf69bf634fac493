package io.mirrorctl.net;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.ByteChannel;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A line as TLS uses it: one record at a time. Here one call to the kernel moves many. A read takes
 * up all that has arrived, and hands over a record of it; what is written leaves when it is {@link
 * #flush flushed}.
 *
 * <p>Threading: one thread reads, one flushes; TLS lets one write at a time.
 */
final class TlsRecords implements ByteChannel {
  static final int BUFFER_BYTES = 64 << 10;

  /** Of a record: its type, and in the last two bytes the length of what follows. */
  private static final int HEADER_BYTES = 5;

  /** The type of records that belong to a handshake. */
  private static final int HANDSHAKE = 22;

  /** What a reader does when no whole record is here. */
  enum Reading {
    /** Waits for one. */
    WAIT,
    /** Looks once whether more has arrived. */
    LOOK,
    /** Goes without. */
    LEAVE
  }

  private final Line line;
  private volatile boolean shaken;

  // of the reader
  private ByteBuffer arrived = ByteBuffer.allocateDirect(BUFFER_BYTES).limit(0);
  private Reading reading = Reading.WAIT;

  /** What is still to be handed over of a record. */
  private int left;

  // of the thread that flushes
  private ByteBuffer sending = ByteBuffer.allocateDirect(BUFFER_BYTES).limit(0);

  /** Guards what follows; never held while the peer is waited for. */
  private final ReentrantLock lock = new ReentrantLock();

  /** What was written and follows what is being sent. */
  private ByteBuffer leaving = ByteBuffer.allocateDirect(BUFFER_BYTES);

  TlsRecords(Line line) {
    this.line = line;
  }

  /** Goes on with larger buffers; nothing has been written since the handshake. */
  void widen(int bytes) {
    arrived = ByteBuffer.allocateDirect(bytes).put(arrived).flip();
    sending = ByteBuffer.allocateDirect(bytes).limit(0);
    leaving = ByteBuffer.allocateDirect(bytes);
  }

  void setReading(Reading value) {
    reading = value;
  }

  /** Whether {@link #read} has something to hand over. */
  boolean hasRecord() throws IOException {
    return left > 0 || nextRecord() > 0;
  }

  /** Returns 0 if there is nothing and it is not to wait. */
  @Override
  public int read(ByteBuffer into) throws IOException {
    int found = left > 0 ? left : nextRecord();
    if (found <= 0) {
      return found;
    }
    int count = Math.min(left, into.remaining());
    into.put(into.position(), arrived, arrived.position(), count).position(into.position() + count);
    arrived.position(arrived.position() + count);
    left -= count;
    return count;
  }

  /** Goes on to the next record; returns its length, 0 if there is none yet, -1 at the end. */
  private int nextRecord() throws IOException {
    for (left = wholeRecord(); left == 0; left = wholeRecord()) {
      int count = fill();
      if (count <= 0) {
        return count;
      }
    }
    return left;
  }

  /** The length of the next record, 0 if it is not all here. */
  private int wholeRecord() throws ProtocolViolation {
    if (arrived.remaining() < HEADER_BYTES) {
      return 0;
    }
    if (shaken && arrived.get(arrived.position()) == HANDSHAKE) {
      // TLS would wait for its end in the middle of a read, and writers for TLS
      throw new ProtocolViolation("TLS: a second handshake");
    }
    int length = Short.toUnsignedInt(arrived.getShort(arrived.position() + HEADER_BYTES - 2));
    // one too long for the buffer is none, which TLS will say
    int record = Math.min(HEADER_BYTES + length, BUFFER_BYTES);
    return arrived.remaining() < record ? 0 : record;
  }

  private int fill() throws IOException {
    if (reading == Reading.LEAVE) {
      return 0;
    }
    arrived.compact();
    try {
      if (reading == Reading.WAIT) {
        return line.read(arrived);
      }
      reading = Reading.LEAVE;
      return line.readNow(arrived);
    } finally {
      arrived.flip();
    }
  }

  /**
   * Hands are shaken: from now on, what is written waits for {@link #flush}, and another handshake
   * is refused.
   */
  void shaken() {
    shaken = true;
  }

  /**
   * Waits for nobody once hands are {@link #shaken}: the reader comes here too, with what TLS
   * answers by itself.
   */
  @Override
  public int write(ByteBuffer from) throws IOException {
    if (!shaken) {
      return line.write(from);
    }
    lock.lock();
    try {
      int count = from.remaining();
      if (count > leaving.remaining()) {
        throw new ProtocolViolation("TLS: it asks for new keys, and does not take them");
      }
      leaving.put(from);
      return count;
    } finally {
      lock.unlock();
    }
  }

  /** Sends all that was written. */
  void flush() throws IOException {
    while (sending.hasRemaining() || takeUp()) {
      line.write(sending);
    }
  }

  /** Sends what can leave without waiting; whether that was all. */
  boolean flushNow() throws IOException {
    boolean taken = true;
    while (taken && (sending.hasRemaining() || takeUp())) {
      taken = line.writeNow(new ByteBuffer[] {sending}, 1);
    }
    return taken;
  }

  /** Goes on to what was written since the last time; whether that is anything. */
  private boolean takeUp() {
    lock.lock();
    try {
      ByteBuffer sent = sending;
      sending = leaving.flip();
      leaving = sent.clear();
      return sending.hasRemaining();
    } finally {
      lock.unlock();
    }
  }

  @Override
  public boolean isOpen() {
    return line.isOpen();
  }

  @Override
  public void close() throws IOException {
    try {
      flush();
    } finally {
      line.close();
    }
  }
}

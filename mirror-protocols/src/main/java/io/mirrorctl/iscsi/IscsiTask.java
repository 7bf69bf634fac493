package io.mirrorctl.iscsi;

import com.google.common.base.Ticker;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Moment;
import io.mirrorctl.net.ByteBudget;
import io.mirrorctl.net.Patience;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A SCSI command of an initiator, from its arrival to its response.
 *
 * <p>One that moves much does that piece by piece, with one buffer: while it is {@linkplain
 * #execute carried out} its thread waits for each piece that the initiator sends or takes.
 *
 * <p>Threading: handed from one thread to the next, but for {@link #abort}.
 */
final class IscsiTask implements Message, ScsiCommand.Caller {
  /** A command that has not reached the device by then never does: the initiator may have gone. */
  private static final long LONGEST_WAIT = TimeUnit.SECONDS.toNanos(25);

  private static final ByteBuffer NOTHING = ByteBuffer.allocate(0);

  /** What a session does for its tasks. */
  interface Owner {
    /** The task has its result. */
    void ended(IscsiTask task);

    /** A thread has to execute it. */
    void undone(IscsiTask task);
  }

  private final Owner owner;
  private final ConnectionLease lease;
  private final Ticker ticker;
  private final int tag;
  private final long lun;
  private final byte[] cdb;
  private final int flags;
  private final boolean immediate;
  private final long expected;
  private final long arrival;

  private volatile ScsiCommand command;
  private volatile boolean aborted;

  /** Whether it has changed something, or is about to, and is to go on with that. */
  private volatile boolean begun;

  /** Bytes of data that it takes from the initiator in all. */
  private final long takes;

  /** Bytes of the pieces that have been carried out. */
  private volatile long moved;

  /** Bytes of data that the present piece takes from the initiator. */
  private volatile int wanted;

  /** Volatile, as it may be another thread that asks for data than the one that reads it. */
  private volatile @Nullable DataOut dataOut;

  /** When the present sequence of {@link #dataOut} began, by the ticker. */
  private volatile long sequenceBegan;

  /** With an initiator that owes data. */
  private volatile @Nullable Patience patience;

  private @Nullable ByteBuffer data;
  private int received;

  private ByteBudget.@Nullable Share budget;
  private int held;

  private @Nullable ScsiResult result;

  /** The result of a piece that is not the last. */
  private @Nullable ScsiResult part;

  /** What follows it. */
  private @Nullable ScsiCommand next;

  /** Bytes of data that the command, or the piece, has for the initiator. */
  private int available;

  /** Messages with data that the initiator was sent. */
  private int dataMessages;

  private volatile boolean complete;

  /**
   * Open unless its thread waits for the data of another piece. Opened with the monitor held: from
   * then on the buffer is that thread's again.
   */
  private volatile CountDownLatch dataIsHere = new CountDownLatch(0);

  private volatile @Nullable Moment askedAt;
  private volatile boolean over;

  /** Takes the command whose header was read. */
  IscsiTask(Owner owner, Nexus nexus, PduReader pdu, ConnectionLease lease, Ticker ticker) {
    this.owner = owner;
    this.lease = lease;
    this.ticker = ticker;
    this.arrival = ticker.read();
    this.tag = pdu.u32(Pdu.TASK_TAG);
    this.lun = pdu.u64(Pdu.LUN);
    this.cdb = pdu.cdb();
    this.flags = pdu.flags();
    this.immediate = pdu.isImmediate();
    this.expected = Integer.toUnsignedLong(pdu.u32(Pdu.LENGTH_EXPECTED));
    this.command = nexus.take(lun, cdb);
    this.takes = command.takes();
    boolean bothWays = has(Pdu.WRITES) && has(Pdu.READS);
    boolean tooMuch = has(Pdu.WRITES) && command.takesExactly() && expected > takes;
    if (bothWays || tooMuch) {
      refuse(new Sense(0x5, 0x2400));
    }
    this.wanted = hasEnded() ? 0 : wantedNow();
  }

  private int wantedNow() {
    return has(Pdu.WRITES) && command.takes() > 0
        ? (int) Math.min(command.piece(), expected - moved)
        : 0;
  }

  int tag() {
    return tag;
  }

  long lun() {
    return lun;
  }

  boolean has(int flag) {
    return (flags & flag) != 0;
  }

  boolean isImmediate() {
    return immediate;
  }

  /** Bytes that the initiator wants to have moved. */
  long expected() {
    return expected;
  }

  boolean modifies() {
    return command.modifies();
  }

  /** Whether it has waited for so long that it must not begin any more. */
  boolean isOld() {
    return mayWaitFor() <= 0;
  }

  /** For ever once a piece of it is done. */
  @Override
  public long mayWaitFor() {
    return moved > 0 ? Long.MAX_VALUE : arrival + LONGEST_WAIT - ticker.read();
  }

  // ---- its data

  int wanted() {
    return wanted;
  }

  int received() {
    return received;
  }

  /** Counts memory for it, instead of what was counted before. */
  void holds(ByteBudget.Share share, int bytes) {
    if (budget != null) {
      budget.give(held);
    }
    budget = share;
    held = bytes;
  }

  boolean holdsMemory() {
    return budget != null;
  }

  /** Gets a buffer of so many bytes, with what has come; false if there is no memory. */
  boolean makeRoom(int bytes) {
    ByteBuffer larger;
    try {
      larger = AlignedBuffers.shared().acquire(bytes);
    } catch (OutOfMemoryError e) {
      return false;
    }
    if (data != null) {
      larger.put(0, data, 0, received);
      AlignedBuffers.shared().release(data);
    }
    data = larger;
    return true;
  }

  /** Whether all that it wants has a place. */
  boolean hasRoom() {
    return data != null && data.limit() == wanted;
  }

  /** The sequences in which its data comes; null if none is expected. */
  @Nullable DataOut dataOut() {
    return dataOut;
  }

  void expect(DataOut sequences) {
    sequenceBegan = ticker.read();
    dataOut = sequences;
  }

  /** Whether the initiator is sending a sequence of its data, for less than a lease so far. */
  boolean isArriving() {
    DataOut sequences = dataOut;
    return sequences != null
        && !sequences.isOver()
        && ticker.read() - sequenceBegan < ConnectionLease.LENGTH.toNanos();
  }

  /** From now on the initiator is to send data, or (null) need not. */
  void owes(@Nullable Patience until) {
    patience = until;
  }

  /** Whether the initiator takes too long to send its data, by the ticker. */
  boolean isOverdue(long now) {
    Patience until = patience;
    return until != null && (!complete || fetches()) && until.isOver(now);
  }

  /** Asks for what is missing, up to so many bytes. */
  Ready ask(int most) {
    DataOut sequences = dataOut == null ? DataOut.whenAsked() : dataOut;
    int length = Math.min(most, wanted - received);
    long from = moved + received;
    Ready ready = new Ready(this, sequences.ask(from, length), from, length);
    expect(sequences);
    return ready;
  }

  /** Takes the data of a message, as far as it is wanted; false if its digest is wrong. */
  boolean take(PduReader pdu) throws IOException {
    if (!complete) {
      return takeWanted(pdu);
    }
    synchronized (this) {
      return takeWanted(pdu);
    }
  }

  private boolean takeWanted(PduReader pdu) throws IOException {
    if (data == null || hasEnded() || (complete && !fetches())) {
      return pdu.take(NOTHING);
    }
    boolean intact = pdu.take(data.position(received));
    received = data.position();
    return intact;
  }

  /** Some of its data was lost on the way: it fails, unless it ends without that. */
  synchronized void lost(Sense sense) {
    if (!complete || fetches()) {
      refuse(sense);
    }
  }

  /** It has all its data, and is to be carried out. */
  void completed() {
    complete = true;
  }

  /** Whether it has been handed on by the thread that reads. */
  boolean isComplete() {
    return complete;
  }

  // ---- its way through the device

  /** Ends it before it has begun. */
  void refuse(Sense sense) {
    result = ScsiResult.of(sense, false);
  }

  void refuse(ScsiStatus status) {
    result = ScsiResult.of(status);
  }

  boolean hasEnded() {
    return result != null;
  }

  /** Bytes that it may return at once, which need memory. */
  int gives() {
    return command.gives() > 0 ? (int) command.piece() : 0;
  }

  /** Whether it is done piece by piece. */
  boolean isLong() {
    return command.piece() < Math.max(command.takes(), command.gives());
  }

  /** See {@link ScsiCommand#start}. */
  boolean start(Batch batch) {
    return command.start(batch, received(data), this);
  }

  private @Nullable ByteBuffer received(@Nullable ByteBuffer from) {
    return from == null ? null : from.position(0).limit(received);
  }

  @Override
  public boolean mayBegin() {
    boolean may = !command.modifies() || (countsFor() > 0 && (begun || !isOld()));
    if (may) {
      begun = true;
    }
    return may;
  }

  @Override
  public long countsFor() {
    lease.used(); // a long command asks for each part of it, and may be the only one
    return lease.left();
  }

  @Override
  public void ended(@Nullable ScsiResult of) {
    if (of == null) {
      owner.undone(this);
    } else {
      end(of);
      owner.ended(this);
    }
  }

  /**
   * Does it, or a piece of it, as long as that takes; it has not ended if it may not begin now.
   *
   * @return whether {@link #goOn} is to follow, after the data of the piece
   */
  boolean execute() {
    begun = false;
    ScsiResult of = command.execute(received(data), this);
    if (of == null) {
      return false;
    }
    boolean hasMore =
        of.status() == ScsiStatus.GOOD
            && has(command.takes() > 0 ? Pdu.WRITES : Pdu.READS)
            && moved + command.piece() < expected;
    next = hasMore ? command.rest() : null;
    if (next == null) {
      end(of);
      return false;
    }
    part = of;
    available = available(of);
    return true;
  }

  private static int available(ScsiResult of) {
    return of.data() == null ? 0 : of.data().remaining();
  }

  private void end(ScsiResult of) {
    if (aborted) {
      of.release();
      result = ScsiResult.UNANSWERED;
    } else {
      result = of;
    }
    available = available(result);
  }

  /** Begins the next piece; the initiator has what the last one returned. */
  void goOn() {
    part.release();
    part = null;
    long done = moved + command.piece();
    moved = done;
    command = next;
    wanted = wantedNow();
    received = 0;
    if (wanted > 0) {
      data.clear().limit(wanted);
      synchronized (this) {
        dataIsHere = new CountDownLatch(aborted ? 0 : 1);
      }
    }
  }

  /** Waits until the data of the piece is here, or it was aborted. */
  void awaitData() {
    Uninterruptibles.awaitUninterruptibly(dataIsHere);
  }

  /** Whether its thread waits for data. */
  boolean fetches() {
    return dataIsHere.getCount() > 0;
  }

  /** The data of the piece is here. */
  synchronized void arrived() {
    dataIsHere.countDown();
  }

  /** It does not go on, whatever it has ended with. */
  void letGo() throws InterruptedException, TimeoutException {
    boolean _ = command.abort();
  }

  /** Ends it without an answer, whatever came of it. */
  void forsake() {
    result().release();
    end(ScsiResult.UNANSWERED);
  }

  /** Ends it without an answer, unless it has one already; does not wait. */
  synchronized void cancel() {
    aborted = true;
    dataIsHere.countDown();
  }

  /** See {@link ScsiCommand#abort}. */
  void abort() throws InterruptedException, TimeoutException {
    cancel();
    boolean _ = command.abort();
  }

  boolean isAborted() {
    return aborted;
  }

  // ---- its end

  /** What it has ended with. */
  ScsiResult result() {
    return result == null ? ScsiResult.UNANSWERED : result;
  }

  boolean isAnswered() {
    return result().status() != ScsiStatus.UNANSWERED;
  }

  boolean isGood() {
    return result().status() == ScsiStatus.GOOD;
  }

  /** Bytes that have been moved by the pieces before the present one. */
  long moved() {
    return moved;
  }

  /** Bytes of data that the initiator gets now. */
  int returned() {
    return has(Pdu.READS) ? (int) Math.min(available, expected - moved) : 0;
  }

  /** A part of them. */
  ByteBuffer returned(int at, int length) {
    ByteBuffer returned = (part == null ? result() : part).data();
    return length == returned.remaining()
        ? returned
        : returned.slice(returned.position() + at, length);
  }

  /** By how much the command moves more than the initiator expects; negative if less. */
  long overflow() {
    if (has(Pdu.WRITES)) {
      long taken = moved + received;
      boolean isCutShort = !isGood() && moved + command.piece() < takes && taken < expected;
      return (isCutShort ? taken : takes) - expected;
    }
    long unread = isGood() ? Math.max(0, command.gives() - command.piece()) : 0;
    return moved + available + unread - expected;
  }

  /** How often it was asked for data. */
  int asked() {
    return dataOut == null ? 0 : dataOut.asked();
  }

  /** Counts a message with data for the initiator; returns how many there were before. */
  int countDataMessage() {
    return dataMessages++;
  }

  /** How many messages the initiator was sent before the response. */
  int messages() {
    return dataMessages + asked();
  }

  /** When its initiator was last asked for data; null if it never was. */
  @Nullable Moment askedAt() {
    return askedAt;
  }

  void askedAt(Moment now) {
    askedAt = now;
  }

  /** Gives back the data that was received. */
  void releaseData() {
    if (data != null) {
      AlignedBuffers.shared().release(data);
      data = null;
    }
  }

  /** Gives back all that it holds. */
  void release() {
    releaseData();
    result().release();
    if (budget != null) {
      budget.give(held);
      budget = null;
    }
    over = true;
  }

  /** Whether nothing is left of it but this object. */
  boolean isOver() {
    return over;
  }
}

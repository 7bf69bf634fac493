package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.LunNumberCodec;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NoOpLunStore;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/** A test initiator that sends commands through one nexus, as a transport does. */
final class Initiator {
  /** A caller that waits for every command until it has ended. */
  static final ScsiCommand.Caller UNTIMED_CALLER =
      new ScsiCommand.Caller() {
        @Override
        public boolean mayBegin() {
          return true;
        }

        @Override
        public long remainingValidityNanos() {
          return Long.MAX_VALUE;
        }

        @Override
        public long maxWaitNanos() {
          return Long.MAX_VALUE;
        }

        @Override
        public void onEnded(@Nullable ScsiResult result) {
          throw new AssertionError("executed commands end by returning");
        }
      };

  private final Nexus nexus;

  Initiator(ScsiTarget target, int number) {
    this(target, number, 1);
  }

  /** Creates an initiator that connects through the given target port. */
  Initiator(ScsiTarget target, int number, int port) {
    this.nexus = target.connect(new InitiatorPort("iqn.2026-01.test:host" + number, number), port);
    drainAttentions(target);
  }

  /** Sends commands to all units until none has a pending unit attention. */
  void drainAttentions(ScsiTarget target) {
    for (int lun : target.units().keySet()) {
      while (outcome(run(lun, "00 00000000 00", new byte[0])).startsWith("6/")) {}
    }
  }

  /** Returns a target with one unit, LUN 0. */
  static ScsiTarget targetOf(MemoryDisk disk, int blockSize) {
    return targetOf(disk, properties(blockSize));
  }

  /** Returns a target with one unit that has the given properties. */
  static ScsiTarget targetOf(MemoryDisk disk, LogicalUnitProperties properties) {
    var target = new ScsiTarget("iqn.2026-01.test:disks");
    target.map(0, new LogicalUnit(disk, properties, newState(), Env.system()));
    return target;
  }

  /** Returns a target with a unit that has several heads. */
  static ScsiTarget targetOf(BlockDevice disk, PortGroups heads, Env env) {
    var target = new ScsiTarget("iqn.2026-01.test:disks");
    target.map(0, new LogicalUnit(disk, properties(512), newState(), heads, env));
    return target;
  }

  static LunRecordAccessor newState() {
    return newState(1);
  }

  /** Returns the state of a new unit, which is not persisted. */
  static LunRecordAccessor newState(long identity) {
    return newState(identity, Env.system());
  }

  static LunRecordAccessor newState(long identity, Env env) {
    try {
      return LunRecordAccessor.open(new NoOpLunStore(), identity, env);
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  static LogicalUnitProperties properties(int blockSize) {
    return new LogicalUnitProperties(new UUID(1, 2), "data", blockSize, 4096, true, false, false);
  }

  /** Returns the properties of a thick unit, whose blocks are all allocated. */
  static LogicalUnitProperties thick(int blockSize) {
    return new LogicalUnitProperties(new UUID(1, 2), "data", blockSize, 4096, false, false, false);
  }

  Nexus nexus() {
    return nexus;
  }

  /** Creates a command for LUN 0 from a CDB in hexadecimal. */
  ScsiCommand take(String cdb) {
    return nexus.accept(0, HexFormat.of().parseHex(cdb.replace(" ", "")));
  }

  /** Runs a command that sends no data to the unit. */
  ScsiResult run(String cdb) {
    return execute(take(cdb), null);
  }

  private static ScsiResult execute(ScsiCommand command, @Nullable ByteBuffer data) {
    return requireNonNull(command.execute(data, UNTIMED_CALLER));
  }

  /** Runs a command that sends no data to the unit, and returns its outcome. */
  String outcome(String cdb) {
    ScsiResult result = run(cdb);
    byte[] _ = bytes(result);
    return outcome(result);
  }

  /**
   * Runs a command that sends no data to the unit, and returns its outcome with the sense details.
   */
  String details(String cdb) {
    ScsiResult result = run(cdb);
    byte[] _ = bytes(result);
    return details(result);
  }

  /** Runs a command that sends data to the unit. */
  ScsiResult run(String cdb, byte[] data) {
    return run(0, cdb, data);
  }

  /** Runs a command that sends data to the given LUN. */
  ScsiResult run(int lun, String cdb, byte[] data) {
    ScsiCommand command =
        nexus.accept(LunNumberCodec.encode(lun), HexFormat.of().parseHex(cdb.replace(" ", "")));
    if (command.dataOutLength() == 0) {
      return execute(command, null);
    }
    int first = (int) Math.min(data.length, command.pieceLength());
    ByteBuffer buffer = AlignedBuffers.shared().acquire(first);
    ScsiResult result = execute(command, buffer.put(data, 0, first).flip());
    ScsiCommand rest = result.status() == ScsiStatus.GOOD ? command.remainder() : null;
    for (int at = first; rest != null; rest = command.remainder()) {
      command = rest;
      int length = (int) command.pieceLength();
      result = execute(command, buffer.clear().put(data, at, length).flip());
      if (result.status() != ScsiStatus.GOOD) {
        break;
      }
      at += length;
    }
    AlignedBuffers.shared().release(buffer);
    return result;
  }

  /** Runs a command that must succeed, and returns the data of all its pieces. */
  byte[] read(String cdb) {
    var all = new ByteArrayOutputStream();
    for (ScsiCommand command = take(cdb); command != null; command = command.remainder()) {
      ScsiResult result = execute(command, null);
      assertThat(outcome(result)).isEqualTo("GOOD");
      all.writeBytes(bytes(result));
    }
    return all.toByteArray();
  }

  /**
   * Returns a result's data, or an empty array if there is none, and releases the buffer to the
   * pool.
   */
  static byte[] bytes(ScsiResult result) {
    ByteBuffer data = result.data();
    if (data == null) {
      return new byte[0];
    }
    byte[] bytes = new byte[data.remaining()];
    data.get(bytes);
    if (result.pooled()) {
      AlignedBuffers.shared().release(data);
    }
    return bytes;
  }

  /** Formats a result as {@code GOOD}, or as a sense code such as {@code 5/2400}. */
  static String outcome(ScsiResult result) {
    @Nullable ByteBuffer sense = result.sense();
    return sense == null
        ? result.status().name()
        : "%x/%04x".formatted(sense.get(2) & 0xf, sense.getShort(12));
  }

  /**
   * Formats a result with its sense details: {@code 3/1100 at 7}, {@code 5/2400 in byte 2 bit 4},
   * {@code 2/041b done 32768}.
   */
  static String details(ScsiResult result) {
    @Nullable ByteBuffer sense = result.sense();
    String text = outcome(result);
    if (sense == null) {
      return text;
    }
    if (sense.get(0) < 0) {
      text += " at " + sense.getInt(3);
    }
    int field = sense.get(15);
    if ((sense.get(2) & 0xf) == 2 && (field & 0x80) != 0) {
      text += " done " + Short.toUnsignedInt(sense.getShort(16));
    } else if ((field & 0x80) != 0) {
      text += (field & 0x40) == 0 ? " in parameter " : " in byte ";
      text += sense.getShort(16) + ((field & 8) == 0 ? "" : " bit " + (field & 7));
    }
    return text;
  }
}

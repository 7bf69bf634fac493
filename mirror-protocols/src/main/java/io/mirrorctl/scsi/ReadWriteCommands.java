package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.READ;
import static io.mirrorctl.scsi.CommandAccessType.WRITE;
import static io.mirrorctl.scsi.ScsiCommandDefinition.Amount.BLOCKS;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;

/** The SCSI READ and WRITE commands. */
final class ReadWriteCommands {
  private static final String CDB_6 = " 1fffff ff 00";
  private static final String CDB_10 = " 18 ffffffff 1f ffff 00";
  private static final String CDB_12 = " 18 ffffffff ffffffff 1f 00";
  private static final String CDB_16 = " 18 ffffffffffffffff ffffffff 1f 00";

  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          reading("READ(6)", "08" + CDB_6, CdbLayout.SIX),
          reading("READ(10)", "28" + CDB_10, CdbLayout.TEN),
          reading("READ(12)", "a8" + CDB_12, CdbLayout.TWELVE),
          reading("READ(16)", "88" + CDB_16, CdbLayout.SIXTEEN),
          writing("WRITE(6)", "0a" + CDB_6, CdbLayout.SIX),
          writing("WRITE(10)", "2a" + CDB_10, CdbLayout.TEN),
          writing("WRITE(12)", "aa" + CDB_12, CdbLayout.TWELVE),
          writing("WRITE(16)", "8a" + CDB_16, CdbLayout.SIXTEEN));

  private static final int FUA = 0x08;

  private ReadWriteCommands() {}

  private static ScsiCommandDefinition reading(String name, String usage, CdbLayout span) {
    return ScsiCommandDefinition.of(name, usage, READ, ReadWriteCommands::read)
        .at(span)
        .giving(BLOCKS)
        .starting(ReadWriteCommands::startRead);
  }

  private static ScsiCommandDefinition writing(String name, String usage, CdbLayout span) {
    return ScsiCommandDefinition.of(name, usage, WRITE, ReadWriteCommands::write)
        .at(span)
        .taking(BLOCKS)
        .starting(ReadWriteCommands::startWrite);
  }

  /** Returns whether a WRITE command has the FUA bit set. */
  static boolean isDurable(ScsiTask task) {
    return task.opcode().span() != CdbLayout.SIX && task.cdb().has(1, FUA);
  }

  private static ScsiResult read(ScsiTask task) throws ScsiStatusException, IOException {
    if (task.blocks() == 0) {
      return ScsiResult.GOOD;
    }
    ByteBuffer data = AlignedBuffers.shared().acquire((int) task.bytes());
    boolean done = false;
    try {
      new ScsiCommandBlockIo(task).read(data);
      done = true;
      return ScsiResult.ofPooled(data);
    } finally {
      if (!done) {
        AlignedBuffers.shared().release(data);
      }
    }
  }

  private static ScsiResult write(ScsiTask task) throws ScsiStatusException, IOException {
    ScsiCommandBlockIo.checkWholeBlocks(task);
    new ScsiCommandBlockIo(task)
        .write(task.data(), isDurable(task) ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
    return ScsiResult.GOOD;
  }

  private static boolean startRead(ScsiTask task, Batch batch) {
    ByteBuffer data = AlignedBuffers.shared().acquire((int) task.bytes());
    boolean started = false;
    try {
      started = task.unit().device().start(batch, task.offset(), data, new Read(task, data));
    } finally {
      if (!started) {
        AlignedBuffers.shared().release(data);
      }
    }
    return started;
  }

  private static boolean startWrite(ScsiTask task, Batch batch) {
    return task.unit().device().start(batch, task.offset(), task.data(), new Write(task));
  }

  private static final class Read extends Transfer.Read {
    private final ScsiTask task;
    private final ByteBuffer data;

    private Read(ScsiTask task, ByteBuffer data) {
      this.task = task;
      this.data = data;
    }

    @Override
    public void ended(Outcome outcome) {
      if (outcome.equals(Outcome.DONE)) {
        task.ended(ScsiResult.ofPooled(data.position(0)));
      } else {
        AlignedBuffers.shared().release(data);
        task.ended(outcome);
      }
    }
  }

  private static final class Write extends Transfer.Write {
    private final ScsiTask task;

    private Write(ScsiTask task) {
      super(ReadWriteCommands.isDurable(task));
      this.task = task;
    }

    @Override
    public boolean mayBegin() {
      return task.mayChange();
    }

    @Override
    public void ended(Outcome outcome) {
      if (outcome.equals(Outcome.DONE)) {
        task.ended(ScsiResult.GOOD);
      } else {
        task.ended(outcome);
      }
    }
  }
}

package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.READ;
import static io.mirrorctl.scsi.CommandAccessType.WRITE;
import static io.mirrorctl.scsi.ScsiCommandDefinition.TransferLength.BLOCKS;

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
          defineRead("READ(6)", "08" + CDB_6, CdbLayout.SIX),
          defineRead("READ(10)", "28" + CDB_10, CdbLayout.TEN),
          defineRead("READ(12)", "a8" + CDB_12, CdbLayout.TWELVE),
          defineRead("READ(16)", "88" + CDB_16, CdbLayout.SIXTEEN),
          defineWrite("WRITE(6)", "0a" + CDB_6, CdbLayout.SIX),
          defineWrite("WRITE(10)", "2a" + CDB_10, CdbLayout.TEN),
          defineWrite("WRITE(12)", "aa" + CDB_12, CdbLayout.TWELVE),
          defineWrite("WRITE(16)", "8a" + CDB_16, CdbLayout.SIXTEEN));

  private static final int FUA = 0x08;

  private ReadWriteCommands() {}

  private static ScsiCommandDefinition defineRead(String name, String usage, CdbLayout layout) {
    return ScsiCommandDefinition.of(name, usage, READ, ReadWriteCommands::read)
        .withLayout(layout)
        .withDataIn(BLOCKS)
        .withAsyncStart(ReadWriteCommands::startRead);
  }

  private static ScsiCommandDefinition defineWrite(String name, String usage, CdbLayout layout) {
    return ScsiCommandDefinition.of(name, usage, WRITE, ReadWriteCommands::write)
        .withLayout(layout)
        .withDataOut(BLOCKS)
        .withAsyncStart(ReadWriteCommands::startWrite);
  }

  /** Returns whether a WRITE command has the FUA bit set. */
  static boolean isDurable(ScsiTask task) {
    return task.definition().layout() != CdbLayout.SIX && task.cdb().has(1, FUA);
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
        task.complete(ScsiResult.ofPooled(data.position(0)));
      } else {
        AlignedBuffers.shared().release(data);
        task.complete(outcome);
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
      return task.mayModify();
    }

    @Override
    public void ended(Outcome outcome) {
      if (outcome.equals(Outcome.DONE)) {
        task.complete(ScsiResult.GOOD);
      } else {
        task.complete(outcome);
      }
    }
  }
}

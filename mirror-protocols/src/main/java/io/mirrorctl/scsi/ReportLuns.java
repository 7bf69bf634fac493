package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Access.IDENTITY;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;

/** Which units an initiator sees; answered by every number, also where there is no unit. */
final class ReportLuns {
  static final List<Opcode> COMMANDS =
      List.of(
          Opcode.of("REPORT LUNS", "a0 00 ff 000000 ffffffff 00 00", IDENTITY, ReportLuns::run));

  private static final int WELL_KNOWN_ONLY = 1;
  private static final int ALL = 2;

  private ReportLuns() {}

  private static ScsiResult run(ScsiTask task) throws CheckCondition {
    int select = task.cdb().u8(2);
    if (select > ALL) {
      throw new CheckCondition(Sense.inCdb(2));
    }
    Set<Integer> luns =
        select == WELL_KNOWN_ONLY ? Set.of() : task.nexus().target().units().keySet();
    ByteBuffer data = ByteBuffer.allocate(8 + 8 * luns.size());
    data.putInt(8 * luns.size()).putInt(0);
    luns.forEach(lun -> data.putLong(Lun.encode(lun)));
    return ScsiResult.of(data.flip(), task.cdb().u32(6));
  }
}

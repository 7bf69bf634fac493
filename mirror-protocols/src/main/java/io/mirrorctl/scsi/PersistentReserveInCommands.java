package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.Reservations;
import io.mirrorctl.scsi.state.Reservations.Reservation;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.function.Function;

/**
 * The PERSISTENT RESERVE IN command, which reports the unit's registered initiators and the
 * reservation holder.
 */
final class PersistentReserveInCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          define("READ KEYS", 0, PersistentReserveInCommands::keys),
          define("READ RESERVATION", 1, PersistentReserveInCommands::reservation),
          define("REPORT CAPABILITIES", 2, reservations -> capabilities()),
          define("READ FULL STATUS", 3, PersistentReserveInCommands::fullStatus));

  /** The size of the header, which holds the generation and the additional length. */
  private static final int HEADER_BYTES = 8;

  private static final int RESERVATION_BYTES = 16;

  /** The size of a full status descriptor, up to the initiator's TransportID. */
  private static final int STATUS_BYTES = 24;

  private static final int IS_HOLDER = 0x01;

  /**
   * The first byte of a TransportID. The value specifies the iSCSI format in which the initiator's
   * name includes the session ID.
   */
  private static final int TRANSPORT = 0x45;

  private PersistentReserveInCommands() {}

  private static ScsiCommandDefinition define(
      String name, int action, Function<Reservations, ByteBuffer> encoder) {
    return ScsiCommandDefinition.of(
            "PERSISTENT RESERVE IN, " + name,
            "5e/%02x 0000000000 ffff 00".formatted(action),
            CommandAccessType.NONE,
            task ->
                ScsiResult.of(
                    encoder.apply(task.unit().state().record().reservations()), task.cdb().u16(7)))
        .acceptedIn(AccessState.STANDBY);
  }

  private static ByteBuffer allocateResponse(Reservations reservations, int bytes) {
    return ByteBuffer.allocate(HEADER_BYTES + bytes)
        .putInt(reservations.generation())
        .putInt(bytes);
  }

  private static ByteBuffer keys(Reservations reservations) {
    ByteBuffer data = allocateResponse(reservations, Long.BYTES * reservations.keys().size());
    reservations.keys().values().forEach(data::putLong);
    return data.flip();
  }

  private static ByteBuffer reservation(Reservations reservations) {
    if (reservations.held().isEmpty()) {
      return allocateResponse(reservations, 0).flip();
    }
    Reservation held = reservations.held().get();
    long key = held.holder().map(reservations.keys()::get).orElse(0L);
    return allocateResponse(reservations, RESERVATION_BYTES)
        .putLong(key)
        .put(HEADER_BYTES + 13, (byte) held.type().code())
        .clear();
  }

  private static ByteBuffer capabilities() {
    return ByteBuffer.allocate(8)
        .putShort((short) 8)
        .put((byte) 0x05) // ATP_C and PTPL_C: all target ports; persistence through power loss.
        .put((byte) 0x81) // TMV and PTPL_A: the type mask is valid; persistence is active.
        .putShort((short) 0xea01) // All six reservation types.
        .clear();
  }

  private static ByteBuffer fullStatus(Reservations reservations) {
    int bytes =
        reservations.keys().keySet().stream()
            .mapToInt(registrant -> STATUS_BYTES + transportId(registrant).length)
            .sum();
    ByteBuffer data = allocateResponse(reservations, bytes);
    reservations
        .keys()
        .forEach((registrant, key) -> {
          int at = data.position();
          byte[] id = transportId(registrant);
          data.putLong(at, key);
          if (reservations.isHolder(registrant)) {
            int type = reservations.held().orElseThrow().type().code();
            data.put(at + 12, (byte) IS_HOLDER).put(at + 13, (byte) type);
          }
          data.putShort(at + 18, (short) registrant.port().group()).putInt(at + 20, id.length);
          data.position(at + STATUS_BYTES).put(id);
        });
    return data.flip();
  }

  private static byte[] transportId(Registrant registrant) {
    byte[] name = VitalProductDataPages.paddedName(registrant.initiator().toString());
    return ByteBuffer.allocate(4 + name.length)
        .put((byte) TRANSPORT)
        .put((byte) 0)
        .putShort((short) name.length)
        .put(name)
        .array();
  }
}

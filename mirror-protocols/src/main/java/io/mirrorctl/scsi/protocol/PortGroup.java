package io.mirrorctl.scsi.protocol;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.List;

/**
 * Ports that show a unit alike (SCSI: target port group): those of one head.
 *
 * @param tag 1 to 65535
 * @param state how they show the unit
 * @param preferred whether initiators are to prefer it whatever its state
 * @param ports their relative identifiers, which are the portal group tags of iSCSI
 */
public record PortGroup(int tag, AccessState state, boolean preferred, List<Integer> ports) {
  private static final int MOST_PORTS = 8;

  public PortGroup {
    checkArgument(tag > 0 && tag <= 0xffff, "port group %s", tag);
    checkArgument(!ports.isEmpty() && ports.size() <= MOST_PORTS, "%s ports", ports.size());
    ports = List.copyOf(ports);
  }
}

package io.mirrorctl.scsi.protocol;

import static com.google.common.base.Preconditions.checkArgument;

import java.util.List;

/**
 * A SCSI target port group: the ports of one head, which all present a unit in the same way.
 *
 * @param tag the group's identifier, from 1 to 65535
 * @param state the access state in which the ports present the unit
 * @param preferred whether initiators should prefer the group regardless of its state
 * @param ports the relative identifiers of the ports, which are the iSCSI portal group tags
 */
public record PortGroup(int tag, AccessState state, boolean preferred, List<Integer> ports) {
  private static final int MAX_PORTS = 8;

  public PortGroup {
    checkArgument(tag > 0 && tag <= 0xffff, "port group %s", tag);
    checkArgument(!ports.isEmpty() && ports.size() <= MAX_PORTS, "%s ports", ports.size());
    ports = List.copyOf(ports);
  }
}

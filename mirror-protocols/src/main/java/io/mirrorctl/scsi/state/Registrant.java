package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;

/**
 * A nexus as persistent reservations know it: the same after each login by these ports.
 *
 * @param initiator whose key it is
 * @param port by which it comes
 */
public record Registrant(InitiatorPort initiator, TargetPort port) {}

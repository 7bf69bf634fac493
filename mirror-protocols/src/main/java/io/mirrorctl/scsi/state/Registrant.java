package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;

/**
 * The identity of a nexus for persistent reservations. The identity is the same for every login
 * between the same ports.
 *
 * @param initiator the initiator port that owns the key
 * @param port the target port through which it connects
 */
public record Registrant(InitiatorPort initiator, TargetPort port) {}

package io.mirrorctl.iscsi;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.util.Optional;

/**
 * The parameters that an iSCSI login has negotiated.
 *
 * @param initiator the initiator port that has logged in; the initiator has authenticated if the
 *     target requires authentication
 * @param target the target of a normal session; empty for a discovery session
 * @param group the tag of the portal group through which the initiator connected; 0 for a discovery
 *     session
 * @param headerDigest whether a CRC32C follows each header, starting with the first request after
 *     the login
 * @param dataDigest whether a CRC32C follows each data segment
 * @param segmentToInitiator the maximum number of data bytes that the initiator accepts in one PDU
 * @param segmentToTarget the maximum number of data bytes that the target accepts in one PDU
 * @param maxBurst the maximum number of bytes that one R2T may request and that one Data-In
 *     sequence contains
 * @param firstBurst the maximum number of unsolicited bytes, including immediate data
 * @param initialR2t whether immediate data is the only unsolicited data
 * @param time2Wait the number of seconds that an initiator waits before it reconnects after a
 *     broken connection
 */
record LoginParameters(
    InitiatorPort initiator,
    int cid,
    Optional<String> target,
    int group,
    boolean headerDigest,
    boolean dataDigest,
    int segmentToInitiator,
    int segmentToTarget,
    int maxBurst,
    int firstBurst,
    boolean initialR2t,
    boolean immediateData,
    int time2Wait) {

  boolean isDiscovery() {
    return target.isEmpty();
  }
}

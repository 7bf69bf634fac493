package io.mirrorctl.core.array.internal.atomic;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.io.ArrayIoPath;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;

/** The components that execute atomic writes and complete them after a crash. */
public record AtomicLayer(
    RedoAreaReservation redo,
    AtomicWrites writes,
    AtomicWriteCrashRecovery recovery,
    DeadNodeAtomicWriteReplayer replayer) {

  public static AtomicLayer create(
      ArrayContext context,
      MemberSetManager members,
      IoLayer io,
      MetadataLayer metadata,
      ArrayIoPath ioPath) {
    ClusterPort cluster = context.cluster();
    RangeLock rangeLock = io.rangeLock();
    var redo =
        new RedoAreaReservation(
            context.access(),
            context.uuid(),
            context.kind(),
            members,
            rangeLock,
            metadata.bitmap(),
            metadata.superblocks(),
            cluster,
            ioPath);
    return new AtomicLayer(
        redo,
        new AtomicWrites(
            redo, context.name(), rangeLock, io.halter(), cluster, context.env(), ioPath),
        new AtomicWriteCrashRecovery(redo, context.options(), cluster, ioPath),
        new DeadNodeAtomicWriteReplayer(redo, rangeLock, io.suspended(), ioPath));
  }
}

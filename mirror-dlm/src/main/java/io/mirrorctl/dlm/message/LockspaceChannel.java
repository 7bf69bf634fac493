package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.lock.Lockspace;

/** A lockspace that this node has joined, together with the broadcast channel among its members. */
@Api
public record LockspaceChannel(Lockspace lockspace, BroadcastChannel channel) {}

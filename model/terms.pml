/* The ledger of terms and losses (docs/explanation/protocol.md, "Terms and waits").
 *
 * Property: the address is never leased to two clients at once (the assertion in the heirs' last step).
 *
 * A server leases the address to client 1 without its partner's knowledge, and is lost. Two heirs may lease the address
 * to client 2 when their hold is over: that partner, the witness, and a newcomer. The newcomer is a server that joins,
 * or the lost machine with a new disk. The operator changes the lease time and the lead time at any moment. The heirs'
 * own settings do not appear, because no hold reads them. README.md lists the assumptions.
 */

#ifndef BOUND
#define BOUND 0 /* 1: the heirs store a binding of client 1; 0: the address looks free to them */
#endif

#ifndef LOWERED
#define LOWERED 0 /* 1: the second part, in which a lowered term stops counting before its leases have ended */
#endif

#ifndef MESH
#define MESH 0 /* 1: the third part, in which the nodes send no ledger */
#endif

/* Each rule can be left out with -DWITHOUT=NAME. */
#define ACKNOWLEDGED_TERMS 1       /* a server uses higher terms only once the witness has stored them */
#define LOWERS_BEFORE_TELLING 2    /* and gives up the higher terms before it tells lower ones */
#define FORMER_TERMS_COUNT 3       /* a lowered term counts until its leases have ended */
#define ABSENCE_UNCOVERS 4         /* a witness that is back from an absence does not cover the loss */
#define ONLY_WITNESS_COVERS 5      /* nor does a newcomer */
#define NEWCOMER_CONFIRMS_NOBODY 6 /* contact with a newcomer ends the witness's doubt only after the verdict */
#define VERDICT_STAYS 7            /* a new disk or a restart does not replace the stored verdict */
#define LENGTHENING_IS_STORED 8    /* a binding's term grows only with a replica, unless the witness has handed over */
#define LOWERED_AFTER_RECORDS 10   /* a lowered term stops counting only when the witness has stored its leases */
#define LOWERED_AFTER_RENEWAL 11   /* a binding keeps its term until the client has renewed the shorter lease */
#define LOWERED_NEEDS_COPY 12      /* an heir without the records waits for the last lease under the lowered term */
#define LOWERED_AT_ALL_MEMBERS 13  /* a third member that has copied the records must have stored those leases too */
#define MESH_HEARS_FIRST 14        /* a mesh node uses a higher term only once it has heard its replica */
#define MESH_STORES_TERMS 15       /* and a restart does not change the term that it assumes of that replica */
#define MESH_LENGTHENS_STORED 16   /* any renewal beyond the binding's term needs a replica */
/* Assumptions, which can be left out in the same way. */
#define MESH_SETTINGS_AGREE 17     /* a node leases or lengthens without replicas only if both had one setting in contact */
#define JOIN_IS_NOT_MISSED 9       /* a server that reaches the witness after the join reaches the newcomer too */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule or assumption
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define less(a) (a - (a > 0))
#define larger(a, b) (a > b -> a : b)

#if MESH

/* The operator raises the lease time at each of two nodes, at any moment. Each assumes of the other the term that it had
 * itself at their last contact. The server renews a stored binding unheard, or leases in a block of its own, and fails. */

#define SHORT 2
#define LONG 5
#define SERVER 0
#define HEIR 1

bit runs = 1, settings_agreed = 1;
byte lease[2] = SHORT, assumed[2] = SHORT;
byte binding_term = SHORT, lost_for, holder_remaining;

#define usable (RULE(MESH_HEARS_FIRST) -> assumed[SERVER] : lease[SERVER])

active proctype mesh() {
end:
    do
    :: d_step { runs -> printf("the operator raises the server's lease time\n"); lease[SERVER] = LONG }
    :: d_step { printf("the operator raises the heir's lease time\n"); lease[HEIR] = LONG }
    :: d_step { runs ->
        printf("the nodes hear each other\n");
        assumed[SERVER] = lease[SERVER];
        assumed[HEIR] = lease[HEIR];
        settings_agreed = lease[SERVER] == lease[HEIR] }
    :: d_step { runs ->
        printf("the server restarts\n");
        assumed[SERVER] = (RULE(MESH_STORES_TERMS) -> assumed[SERVER] : lease[SERVER]) }
    :: d_step { printf("the heir loses its store, and assumes its own term\n"); assumed[HEIR] = lease[HEIR] }
    :: d_step { runs -> printf("the replicas store a renewal, whose ACK may be lost\n"); binding_term = usable }
    :: d_step { runs ->
        printf("the server renews the lease of client 1 unheard\n");
        holder_remaining = larger(holder_remaining, (RULE(MESH_LENGTHENS_STORED) -> binding_term : usable)) }
    :: d_step { runs && NEEDS(MESH_SETTINGS_AGREE, settings_agreed) ->
        printf("the server grants client 1 the lead time, or a full lease in a block without replicas\n");
        holder_remaining = larger(holder_remaining, usable) }
    :: d_step { runs -> printf("the server fails\n"); runs = 0 }
    :: d_step {
        printf("tick\n");
        lost_for = lost_for + (!runs && lost_for < LONG);
        holder_remaining = less(holder_remaining) }
    :: d_step { lost_for >= larger(assumed[HEIR], binding_term) ->
        printf("the address is leased to client 2\n");
        assert(holder_remaining == 0) }
    od
}

#elif !LOWERED

#define SHORT 2 /* ticks of a lease; a lead time is 1 or 2 */
#define LONG 3

#define WITNESS 0
#define NEWCOMER 1

/* The server that is lost. */
bit runs = 1;
bit serves_alone;
byte lease = SHORT, lead = 1;               /* configured */
byte agreed_lease = SHORT, agreed_lead = 1; /* acknowledged */
bit is_told;                                /* the witness has stored the configured terms */

/* Its row at each heir. */
byte row_lease[2] = SHORT, row_lead[2] = 1;
byte former_lease_for[2], former_lead_for[2];
bit is_lost[2], is_covered[2];
byte lost_for[2];

byte binding_term = SHORT;
bit is_confirmed = 1; /* the witness's standing */
bit has_joined;

/* The ground truth: the rest of the lease that no heir knows. */
byte holder_remaining;

#define smaller(a, b) (a < b -> a : b)
#define usable_lease (RULE(ACKNOWLEDGED_TERMS) -> smaller(lease, agreed_lease) : lease)
#define usable_lead (RULE(ACKNOWLEDGED_TERMS) -> smaller(lead, agreed_lead) : lead)
#define unheard_renewal (RULE(LENGTHENING_IS_STORED) -> smaller(usable_lease, binding_term) : usable_lease)
#define unheard_lease (serves_alone -> usable_lease : (BOUND -> unheard_renewal : usable_lead))
#define are_full_leases_over(h) (lost_for[h] >= row_lease[h] && !former_lease_for[h])
#define are_short_leases_over(h) (BOUND -> lost_for[h] >= binding_term : lost_for[h] >= row_lead[h] && !former_lead_for[h])
#define is_hold_over(h) (is_lost[h] && are_short_leases_over(h) && (is_covered[h] || are_full_leases_over(h)))
#define reaches_witness (runs && NEEDS(JOIN_IS_NOT_MISSED, !has_joined))

inline judge(h, covers) {
    is_lost[h] = 1;
    lost_for[h] = 0;
    is_covered[h] = covers
}

active proctype server() {
end:
    do
    :: d_step { runs ->
        printf("the operator changes the lease time\n");
        lease = SHORT + LONG - lease;
        is_told = 0 }
    :: d_step { runs ->
        printf("the operator changes the lead time\n");
        lead = 3 - lead;
        is_told = 0 }
    :: d_step { reaches_witness ->
        printf("the witness stores the terms\n");
        agreed_lease = (RULE(LOWERS_BEFORE_TELLING) -> smaller(lease, agreed_lease) : agreed_lease);
        agreed_lead = (RULE(LOWERS_BEFORE_TELLING) -> smaller(lead, agreed_lead) : agreed_lead);
        former_lease_for[WITNESS] =
            (RULE(FORMER_TERMS_COUNT) && lease < row_lease[WITNESS] -> row_lease[WITNESS] : former_lease_for[WITNESS]);
        former_lead_for[WITNESS] =
            (RULE(FORMER_TERMS_COUNT) && lead < row_lead[WITNESS] -> row_lead[WITNESS] : former_lead_for[WITNESS]);
        row_lease[WITNESS] = lease;
        row_lead[WITNESS] = lead;
        is_told = 1 }
    :: d_step { runs && is_told ->
        printf("the acknowledgement arrives\n");
        agreed_lease = lease;
        agreed_lead = lead }
    :: d_step { runs ->
        printf("the server leases the address to client 1\n");
        holder_remaining = larger(holder_remaining, unheard_lease) }
    :: d_step { (runs || is_lost[WITNESS]) && !has_joined ->
        printf("the server, back with its disk if it was down, synchronises with the witness\n");
        runs = 1;
        serves_alone = 0;
        is_confirmed = 1;
        is_lost[WITNESS] = 0;
        lost_for[WITNESS] = 0;
        binding_term = (BOUND && holder_remaining -> larger(binding_term, usable_lease) : binding_term);
        holder_remaining = 0 }
    :: d_step { reaches_witness ->
        printf("the witness hands over, and starts again later\n");
        serves_alone = 1;
        is_confirmed = 0 }
    :: d_step { runs ->
        printf("the server fails\n");
        runs = 0 }
    od
}

active proctype heirs() {
end:
    do
    :: d_step { !runs && NEEDS(VERDICT_STAYS, !is_lost[WITNESS]) ->
        printf("the witness declares the server down, or finds its store lost\n");
        judge(WITNESS, NEEDS(ABSENCE_UNCOVERS, is_confirmed)) }
    :: d_step { !runs && has_joined && !is_lost[NEWCOMER] ->
        printf("the newcomer does so\n");
        judge(NEWCOMER, !RULE(ONLY_WITNESS_COVERS)) }
    :: d_step {
        printf("the newcomer gets the ledger of the witness\n");
        has_joined = 1;
        row_lease[NEWCOMER] = row_lease[WITNESS];
        row_lead[NEWCOMER] = row_lead[WITNESS];
        former_lease_for[NEWCOMER] = former_lease_for[WITNESS];
        former_lead_for[NEWCOMER] = former_lead_for[WITNESS];
        is_lost[NEWCOMER] = is_lost[WITNESS];
        is_covered[NEWCOMER] = is_covered[WITNESS];
        lost_for[NEWCOMER] = lost_for[WITNESS] }
    :: d_step { has_joined && NEEDS(NEWCOMER_CONFIRMS_NOBODY, is_lost[WITNESS]) ->
        printf("the witness synchronises with the newcomer\n");
        is_confirmed = 1 }
    :: d_step {
        printf("tick\n");
        lost_for[WITNESS] = lost_for[WITNESS] + (is_lost[WITNESS] && lost_for[WITNESS] < LONG);
        lost_for[NEWCOMER] = lost_for[NEWCOMER] + (is_lost[NEWCOMER] && lost_for[NEWCOMER] < LONG);
        former_lease_for[WITNESS] = less(former_lease_for[WITNESS]);
        former_lease_for[NEWCOMER] = less(former_lease_for[NEWCOMER]);
        former_lead_for[WITNESS] = less(former_lead_for[WITNESS]);
        former_lead_for[NEWCOMER] = less(former_lead_for[NEWCOMER]);
        holder_remaining = less(holder_remaining) }
    :: d_step { is_hold_over(WITNESS) || is_hold_over(NEWCOMER) ->
        printf("the address is leased to client 2\n");
        assert(holder_remaining == 0) }
    od
}

#else

/* The lease time is lowered once. The ACK of a shorter lease may be lost, after which the client sleeps on its long
 * lease. The server is lost, and the witness may lose its store too. Its heir is then a third member, which has copied
 * the witness's records at any moment before, or else has only the ledger. */

#define SHORT 2
#define LONG 6
#define SERVER 0
#define WITNESS 1

bit runs = 1, has_copy = 1, is_asleep, is_sent = 1, is_settled;
byte lease = LONG, lost_for;
byte record_for[2], term[2];  /* the binding at each of the two */
byte last_lease_for;          /* under the lowered term, by the server's records */
bit is_told;                  /* the witness has stored the lowering */
byte holder_remaining;
bit has_third, third_lacks_record;
byte third_record_for, third_term;

#define is_acknowledged (NEEDS(LOWERED_AFTER_RECORDS, is_sent) && NEEDS(LOWERED_AT_ALL_MEMBERS, !third_lacks_record))
#define is_record_over (!record_for[WITNESS] && (lost_for >= term[WITNESS] || !last_lease_for))
#define are_stored_leases_over (has_copy -> is_record_over : NEEDS(LOWERED_NEEDS_COPY, !last_lease_for))
#define is_hold_over (lost_for >= (is_told -> SHORT : LONG) && (is_settled || !last_lease_for) && are_stored_leases_over)

inline grant(by, is_ack_lost) {
    term[by] = (is_settled && NEEDS(LOWERED_AFTER_RENEWAL, record_for[by] <= lease) -> lease : larger(term[by], lease));
    record_for[by] = lease;
    is_sent = is_sent && by == WITNESS;
    third_lacks_record = third_lacks_record || (has_third && by == SERVER);
    is_asleep = is_ack_lost;
    holder_remaining = (is_ack_lost -> holder_remaining : lease)
}

inline store(copy_for, copy_term) {
    copy_for = (is_settled && term[SERVER] < copy_term -> SHORT : larger(record_for[SERVER], copy_for));
    copy_term = (is_settled -> term[SERVER] : larger(term[SERVER], copy_term))
}

active proctype pair() {
end:
    do
    :: d_step { runs && !is_asleep -> printf("the server leases the address to client 1\n"); grant(SERVER, 0) }
    :: d_step { runs && !is_asleep -> printf("the server's ACK is lost\n"); grant(SERVER, 1) }
    :: d_step { lease == SHORT && has_copy && !is_asleep -> printf("the witness renews\n"); grant(WITNESS, 0) }
    :: d_step { lease == SHORT && has_copy && !is_asleep -> printf("the witness's ACK is lost\n"); grant(WITNESS, 1) }
    :: d_step { runs && lease == LONG ->
        printf("the operator lowers the lease time\n");
        lease = SHORT;
        last_lease_for = record_for[SERVER] }
    :: d_step { runs && lease == SHORT -> printf("the witness stores the terms\n"); is_told = 1 }
    :: d_step { runs && !is_sent ->
        printf("the witness stores the record\n");
        store(record_for[WITNESS], term[WITNESS]);
        is_sent = 1 }
    :: d_step { has_copy && !has_third ->
        printf("a third member copies the witness's record\n");
        has_third = 1;
        third_record_for = record_for[WITNESS];
        third_term = term[WITNESS];
        third_lacks_record = !is_sent }
    :: d_step { runs && third_lacks_record ->
        printf("the third member stores the server's record\n");
        store(third_record_for, third_term);
        third_lacks_record = 0 }
    :: d_step { runs && is_told && is_acknowledged ->
        printf("the server tells that the lowered term is settled\n");
        is_settled = 1 }
    :: d_step { runs -> printf("the server fails\n"); runs = 0 }
    :: d_step { !runs && has_copy ->
        printf("the witness loses its store, and its heir takes its place\n");
        has_copy = has_third;
        record_for[WITNESS] = third_record_for;
        term[WITNESS] = third_term;
        has_third = 0;
        lost_for = 0 }
    :: d_step {
        printf("tick\n");
        lost_for = lost_for + (!runs && lost_for < LONG);
        record_for[SERVER] = less(record_for[SERVER]);
        record_for[WITNESS] = less(record_for[WITNESS]);
        third_record_for = less(third_record_for);
        last_lease_for = less(last_lease_for);
        holder_remaining = less(holder_remaining) }
    :: d_step { !runs && is_hold_over ->
        printf("the address is leased to client 2\n");
        assert(holder_remaining == 0) }
    od
}

#endif
